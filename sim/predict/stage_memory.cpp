#include "sim/predict/stage_memory.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <set>

#include "sim/evidence/evidence.h"
#include "sim/evidence/failed_runs.h"
#include "sim/lowering/lower.h"
#include "sim/lowering/pipeline/pipeline.h"
#include "sim/model/parts.h"
#include "sim/plan/expert_load.h"
#include "sim/plan/listed_schedule.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/stage_plan.h"
#include "sim/predict/described/described_facts.h"
#include "sim/predict/facts.h"
#include "sim/predict/hardware.h"
#include "sim/predict/host_memory.h"
#include "sim/predict/routing_spread.h"
#include "sim/scenario/measured_json.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {

namespace {

/// The part of the experts' fragmentation that a CUDA graph's memory pool never releases. It was
/// chosen from published runs of two teams, whose outcomes allow up to about 1.2.
constexpr double kGraphHeadroom = 1.15;

/// Returns whether the experts' tensors change their size in every microbatch. Megatron-LM's forced
/// balancing draws random logits, so only round-robin routing gives every rank the same tokens.
bool routes_varying_sizes(const Scenario& scenario, const Plan& plan) {
  return plan.experts.ranks > 1 && !plan.experts.has_static_shapes() &&
         !is_round_robin(scenario.training.expert_load.get(), scenario.traits.round_robin_balance);
}

/// Returns the number of NCCL communicators per rank, counting one for each parallel size above 1.
std::int64_t num_communicators(const Plan& plan) {
  return std::ranges::count_if(
      std::array{plan.dp, plan.tp, plan.pp, plan.cp, plan.experts.ranks, plan.experts.tensor_ranks},
      [](std::int64_t ranks) { return ranks > 1; });
}

/// Returns the size of NCCL's buffers for all-to-alls among `ranks` ranks that are `stride` GPUs
/// apart. Unlike a ring, an all-to-all connects to every NVLink peer, and needs 12 MiB per peer and
/// channel. There are 32 channels if the group is within one NVLink domain, and 2 if it crosses the
/// network (ncclTopoComputeP2pChannels, NCCL 2.30). An NVLink domain of more than eight GPUs is
/// assumed to need no more memory than one of eight.
Bytes all_to_all_buffers(std::int64_t ranks, std::int64_t stride, std::int64_t nvlink_gpus) {
  constexpr std::int64_t kPerChannel = 12 << 20, kMaxPeers = 7;
  const std::int64_t local = std::clamp<std::int64_t>(nvlink_gpus / stride, 1, ranks);
  return Bytes(std::min(local - 1, kMaxPeers) * (local == ranks ? 32 : 2) * kPerChannel);
}

/// Returns the memory outside the allocator: the CUDA context and NCCL's buffers.
Bytes context_of(const StackProfile& stack, const Plan& plan, std::int64_t nvlink_gpus) {
  if (stack.communicator_memory == Bytes(0)) return stack.context_memory;
  const ExpertPlan& experts = plan.experts;
  const bool uses_nccl = experts.dispatcher == ExpertPlan::Dispatcher::kAllToAll;
  return stack.context_memory + Bytes(stack.communicator_memory.value() * num_communicators(plan)) +
         all_to_all_buffers(uses_nccl ? experts.ranks : 1,
                            experts.tensor_ranks > 0 ? experts.tensor_ranks : plan.tp,
                            nvlink_gpus) +
         all_to_all_buffers(plan.head_ranks(), plan.tp, nvlink_gpus);
}

Bytes context_of(const Scenario& scenario, const Plan& plan, std::uint32_t device) {
  const Node& node = scenario.topology.node;
  return context_of(stack_on(scenario, device), plan,
                    node.intra == IntraNode::kNvswitch ? node.gpus : 0);
}

/// Returns the host memory per rank on the job's node type that has the least.
Bytes host_memory_of_rank(const Scenario& scenario) {
  std::optional<Bytes> least;
  for (const NodeGroup& group : scenario.topology.groups_for(scenario.num_gpus)) {
    const Bytes here = group.node.host_memory / group.node.gpus;
    least = std::min(least.value_or(here), here);
  }
  return least.value_or(Bytes(0));
}

void add_resident(BufferCategory category, Bytes size, PeakMemory& peak) {
  const auto i = static_cast<std::size_t>(category);
  for (Bytes* sum : {&peak.total, &peak.resident_total, &peak.at_peak[i], &peak.resident[i]})
    *sum += size;
}

Fit verdict_on(const StageMemory& stage) {
  if (stage.share() > kDoesNotFitFrom || !stage.fits_on_host()) return Fit::kDoesNotFit;
  const bool fills_host =
      stage.host_capacity > Bytes(0) && stage.on_host / stage.host_capacity > kTightFrom;
  return stage.share() > kTightFrom || stage.releases_cache || fills_host ? Fit::kTight
                                                                          : Fit::kFits;
}

/// Applies the `correction` from the user's measured runs to `stage`, and sets its 90 % interval
/// and its verdict. Corrected sizes are clamped to at least the size of the weights.
StageMemory with_evidence(StageMemory stage, const Correction& correction) {
  const Bytes weights = stage.peak.resident[static_cast<std::size_t>(BufferCategory::kParameters)];
  const auto scaled = [&](Bytes size, double factor) {
    return std::max(Bytes(std::llround(static_cast<double>(size.value()) * factor)), weights);
  };
  stage.out_of_memory_chance =
      correction.chance_above(stage.capacity / (stage.reserved - stage.releasable));
  // If the correction leaves no space for the cached blocks, the allocator releases them.
  if (stage.reserved <= stage.capacity &&
      scaled(stage.reserved, correction.factor) > stage.capacity) {
    stage.reserved -= stage.releasable;
    stage.releasable = Bytes(0);
    stage.releases_cache = scaled(stage.reserved, correction.factor) <= stage.capacity;
  }
  stage.reserved_low = scaled(stage.reserved, correction.range.front());
  stage.reserved_high = scaled(stage.reserved, correction.range.back());
  stage.reserved = scaled(stage.reserved, correction.factor);
  stage.held = scaled(stage.held, correction.factor);
  stage.correction = correction.factor;
  stage.releasable =
      Bytes(std::llround(static_cast<double>(stage.releasable.value()) * correction.factor));
  stage.fit = verdict_on(stage);
  return stage;
}

bool is_pass(const Block& block) {
  return block.name.starts_with("forward.") || block.name.starts_with("backward.") ||
         block.name.starts_with("weights.");
}

/// Returns the position of `call` in the user's schedule file: "row 2, column 7 of own.csv".
std::string place_in_file(const ListedSchedule& file, const Program& program, std::uint32_t call) {
  std::size_t passes = 0;
  for (std::uint32_t i = 0; i <= call && i < program.calls.size(); ++i)
    passes += is_pass(program.blocks[program.calls[i].block]) ? 1 : 0;
  for (std::size_t stage = 0; stage < file.stages.size(); ++stage) {
    const StagePosition position{.stage = static_cast<std::uint32_t>(stage),
                                 .stages = static_cast<std::uint32_t>(file.stages.size())};
    if (!program.name.starts_with(stage_name(position))) continue;
    for (const ListedPass& pass : file.stages[stage]) {
      const std::size_t calls = pass.what == 'B' && file.splits_backward ? 2 : 1;
      if (passes <= calls)
        return "row " + std::to_string(file.rows[stage]) + ", column " +
               std::to_string(pass.column) + " of " + file.file;
      passes -= calls;
    }
  }
  return "the end of " + file.file;
}

/// Returns the memory use of a captured rank, by replaying its allocation `log` through a model of
/// the caching allocator.
StageMemory replayed_stage(const Scenario& scenario, const Program& program,
                           const AllocationLog& log, Bytes capacity) {
  std::set<std::string_view> parallelisms;
  for (const ChannelRow& row : program.channels) parallelisms.insert(row.report_key);
  const Bytes context =
      scenario.stack.context_memory +
      Bytes(scenario.stack.communicator_memory.value() * std::ssize(parallelisms));
  // A script's limit applies to the allocator, and so does not count the context.
  const auto whole = static_cast<double>(memory_of_rank(scenario, program.device).value());
  capacity = std::min(capacity, context + Bytes(std::llround(whole * log.memory_fraction)));
  StageMemory stage;
  stage.name = program.name;
  stage.capacity = capacity;
  add_host_memory(program, Bytes(0), stage);
  const ReplayedMemory replayed = replay_allocator(log, capacity - context);
  stage.peak = replayed.peak;
  stage.held = replayed.reserved;
  stage.reserved = (replayed.releases_cache ? replayed.needed : replayed.reserved) + context;
  stage.releasable = std::max(stage.reserved - replayed.needed - context, Bytes(0));
  stage.releases_cache = replayed.releases_cache && stage.reserved <= capacity;
  return stage;
}

/// Returns the size of the BLAS workspaces in PyTorch's allocator. PyTorch has one for the forward
/// thread and one for autograd's. Transformer Engine has one, three more for tensor-parallel
/// overlap, and four for the streams of its grouped GEMM (get_cublas_workspace).
Bytes blas_workspaces(const Scenario& scenario, const Plan& plan, std::uint32_t device) {
  const Traits& traits = scenario.traits;
  if (!traits.blas_workspaces || traits.gemm_workspace > Bytes(0)) return Bytes(0);
  const GpuGeneration& gpu = find_generation(device_of(scenario, device).generation);
  const bool overlaps = plan.tp > 1 && plan.tp_overlap >= TensorOverlap::kPipelined;
  const bool groups = scenario.model.experts.are_used() && !traits.expert_modules;
  const std::int64_t streams = traits.megatron_core ? 1 + 3 * overlaps + 4 * groups : 0;
  return gpu.pytorch_workspace * std::int64_t{2} + gpu.transformer_engine_workspace * streams;
}

/// Returns what the allocator reserves for the transient buffers of `program`, whose peak is
/// `moving`. `space` is the memory that the resident buffers leave.
ReplayedMemory transient_memory(const Scenario& scenario, const Plan& plan, const Program& program,
                                Bytes moving, Bytes space) {
  const StackProfile& stack = stack_on(scenario, program.device);
  const bool varies = routes_varying_sizes(scenario, plan);
  if (scenario.traits.expandable_segments && !varies) {
    ReplayedMemory memory = replay_allocator(program, true);
    memory.reserved = std::max(memory.reserved, moving);
    // The memory pool of a CUDA graph is never released.
    memory.needed = stack.captured ? memory.reserved : std::max(memory.needed, moving);
    return memory;
  }
  const double of_routing = varies ? stack.expert_fragmentation : 1;
  const auto fragmented = [&](Bytes size, double further) {
    const double factor = stack.fragmentation * further;
    return Bytes(static_cast<std::int64_t>(static_cast<double>(size.value()) * factor));
  };
  // A CUDA graph's memory pool and "holes" (freed blocks that a smaller tensor partly occupies)
  // stay reserved after the allocator has released its cache.
  Bytes needed = fragmented(moving, stack.captured ? std::min(of_routing, kGraphHeadroom) : 1);
  if (const Bytes holes = peak_of_pool(program, Pool::kHole); holes > Bytes(0))
    needed = std::max(needed, fragmented(peak_of_pool(program, Pool::kCompute), 1) + holes);
  Bytes in_other_pools{0};
  for (int pool = 1; pool < kNumPools; ++pool)
    in_other_pools += peak_of_pool(program, static_cast<Pool>(pool));
  Bytes cached = fragmented(moving, of_routing);
  if (in_other_pools > Bytes(0))
    cached = std::max(
        cached, fragmented(peak_of_pool(program, Pool::kCompute), of_routing) + in_other_pools);
  // Fixed segments also fragment through temporaries that no program has, so the factor remains a
  // floor. Only for Megatron-Core does their replay come closer to measurements.
  if (scenario.traits.megatron_core && !varies && cached <= space)
    cached = std::max(cached, replay_allocator(program, false).reserved);
  return {.peak = {}, .reserved = cached, .needed = needed};
}

/// Returns the memory use of a rank of a described job, without an interval and a verdict.
StageMemory described_stage(const Scenario& scenario, const Plan& plan, const Program& program,
                            Bytes capacity) {
  const Bytes context = program.library_buffers + context_of(scenario, plan, program.device);
  StageMemory stage;
  stage.name = program.name;
  stage.peak = walk_memory(program);
  add_resident(BufferCategory::kWorkspace, blas_workspaces(scenario, plan, program.device),
               stage.peak);
  const Bytes available = capacity - context, resident = stage.peak.resident_total;
  const ReplayedMemory transient =
      transient_memory(scenario, plan, program, stage.peak.total - resident, available - resident);
  // The driver evicts the state of a paged optimizer before the allocator runs out of memory.
  const Bytes paged = resident + transient.reserved > available ? program.evictable : Bytes(0);
  add_resident(BufferCategory::kOptimizerState, Bytes(0) - paged, stage.peak);
  const Bytes needed = resident + transient.needed - paged,
              cached = resident + transient.reserved - paged;
  // Count the allocator's cached free blocks as reserved memory only if they fit on the GPU.
  // Otherwise the allocator releases them, including those in FSDP2's pools, before it runs out of
  // memory.
  stage.releases_cache = needed <= available && cached > available;
  stage.held = std::max(needed, std::min(cached, available));
  stage.reserved = (cached > available ? needed : cached) + context;
  stage.releasable =
      std::max(stage.reserved - needed - context, Bytes(0)) + program.evictable - paged;
  stage.capacity = capacity;
  add_host_memory(program, paged, stage);
  return stage;
}

/// Returns the size of the logits of an evaluation, or 0 if the loss never holds all of them.
Bytes evaluation_logits(const Scenario& scenario, const Plan& plan) {
  const Training& training = scenario.training;
  if (scenario.eval_batch_size == 0 || scenario.recorded ||
      (is_chunked(training.loss) && !scenario.traits.evaluation_logits))
    return Bytes(0);
  // Transformers' loss keeps the 16-bit logits (2 bytes), an fp32 copy (4 bytes) and the
  // log-softmax (4 bytes). An fp32 run needs no copy.
  const double bytes_per_logit = size_of(training.precision) == 4 ? 8 : 10;
  const bool has_pairs = training.objective && training.objective->kind == ObjectiveKind::kDpo;
  const auto tokens = static_cast<double>(scenario.eval_batch_size * (has_pairs ? 2 : 1) *
                                          lowered_shape(plan, training).seq_len);
  return Bytes(
      std::llround(bytes_per_logit * tokens * static_cast<double>(scenario.model.num_logits()) /
                   static_cast<double>(plan.tp * plan.cp)));
}

/// Returns the memory use of program `index` of `job`. A nonzero `budget` limits the capacity.
StageMemory assess_stage(const Scenario& scenario, const Plan& plan, const Job& job,
                         std::size_t index, const Regime& regime, Bytes budget = Bytes(0)) {
  const Program& program = job.programs[index];
  const auto within = [&](Bytes capacity) {
    return scenario.recorded && index < scenario.recorded->allocations.size()
               ? replayed_stage(scenario, program, scenario.recorded->allocations[index], capacity)
               : described_stage(scenario, plan, program, capacity);
  };
  Bytes capacity = memory_of_rank(scenario, program.device);
  if (budget > Bytes(0)) capacity = std::min(capacity, budget);
  StageMemory stage = within(capacity);
  stage.host_capacity = host_memory_of_rank(scenario);
  if (plan.stages && plan.stages->schedule)
    stage.peak.cause += ", in " + place_in_file(*plan.stages->schedule, program, stage.peak.call);
  Correction correction = memory_correction(regime, scenario.software.measured_runs);
  add_routing_spread(scenario, plan, program, stage, correction);
  // To the allocator, a job that is smaller by some factor is like a GPU that is larger by it.
  if (correction.factor < 1 && stage.occupied_share() >= 1)
    stage.releases_cache =
        within(Bytes(std::llround(static_cast<double>(capacity.value()) / correction.factor)))
            .releases_cache;
  if (const Bytes logits = evaluation_logits(scenario, plan);
      logits > Bytes(0) && (plan.pp == 1 || index + 1 == job.programs.size()))
    stage.evaluation = stage.peak.resident_total + logits +
                       context_of(stack_on(scenario, program.device), plan, 0);
  // Measured peaks are compared with training, so their factor must not change the evaluation.
  const Bytes uncorrected(
      std::llround(static_cast<double>(stage.evaluation.value()) / correction.factor));
  StageMemory training = with_evidence(stage, correction);
  stage.step_need = training.step_need = training.reserved - training.releasable;
  if (uncorrected <= stage.reserved) return training;
  stage.reserved = uncorrected;
  stage.releasable = Bytes(0);
  stage = with_evidence(std::move(stage), correction);
  stage.evaluation = stage.reserved;
  return stage;
}

/// Returns whether the software may recompute modules that the plan does not name. In one CUDA
/// graph, the graph's memory pool takes more than that would save.
bool may_recompute(const Scenario& scenario) {
  return !scenario.recorded && scenario.stack.partial_recompute && !scenario.plan.says_recompute &&
         !scenario.stack.captured &&
         with_cheap_recompute(scenario, scenario.plan).recompute != Recompute::kNone;
}

/// Returns whether the loss is `fused`, which in Megatron-LM can also mean Transformer Engine's.
bool may_overwrite_logits(const Scenario& scenario) {
  return !scenario.recorded && scenario.training.loss == Loss::kFused &&
         !scenario.training.loss_form &&
         scenario.traits.fused_loss_form == LossForm::kMegatronFused;
}

/// Returns whether a job that is too large as `stages` fits with all of unmodelled_savings().
bool fits_with_savings(const Scenario& scenario, const std::vector<StageMemory>& stages) {
  const bool recomputes = may_recompute(scenario), overwrites = may_overwrite_logits(scenario);
  const auto fits_without_loss = [](const StageMemory& stage) {
    const Bytes loss = stage.peak.at_peak[static_cast<std::size_t>(BufferCategory::kLoss)];
    return (stage.peak.total - loss) / stage.capacity * stage.correction <= 1;
  };
  if (!recomputes && !(overwrites && std::ranges::all_of(stages, fits_without_loss))) return false;
  Scenario saving = scenario;
  if (overwrites) set_loss_form(saving.training, LossForm::kInPlace);
  const Plan cheap = with_cheap_recompute(scenario, scenario.plan);
  const bool can_recompute =
      recomputes &&
      std::ranges::none_of(plan_problems(scenario, cheap), [](const Problem& problem) {
        return problem.path.starts_with("plan.recompute");
      });
  return fits_in_memory(saving, can_recompute ? cheap : scenario.plan);
}

}  // namespace

std::vector<std::string> unmodelled_savings(const Scenario& scenario) {
  std::vector<std::string> savings;
  if (may_recompute(scenario)) savings.emplace_back("recomputing some modules only");
  if (may_overwrite_logits(scenario))
    savings.emplace_back("Transformer Engine's fused loss (--set training.loss=in_place)");
  return savings;
}

Plan with_cheap_recompute(const Scenario& scenario, Plan plan) {
  using enum LayerModule;
  EnumSet<LayerModule> modules;
  for (const LayerType& layer : layer_types(scenario.model)) {
    if (layer.model.experts.are_used()) modules.insert(kExpertActivation);
    if (layer.model.latent_attention.is_used()) modules.insert(kMlaUpProjection);
  }
  // In Megatron-Core, only those two kinds of layer have a norm that can be recomputed.
  if (!modules.empty() || !scenario.traits.megatron_core) modules.insert(kNorm);
  if (!scenario.traits.flash_attention) modules.insert(kCoreAttention);
  plan.recompute = modules.empty() ? Recompute::kNone : Recompute::kModules;
  plan.recompute_detail = {.modules = modules};
  return plan;
}

std::vector<StageMemory> assess_memory(const Scenario& scenario, const Job& job) {
  return assess_memory(scenario, job, step_facts(scenario)->regime);
}

std::vector<StageMemory> assess_stages(const Scenario& scenario, const Job& job,
                                       const Regime& regime) {
  std::vector<StageMemory> stages;
  for (std::size_t i = 0; i < job.programs.size(); ++i)
    stages.push_back(assess_stage(scenario, scenario.plan, job, i, regime));
  return stages;
}

std::vector<StageMemory> assess_memory(const Scenario& scenario, const Job& job,
                                       const Regime& regime) {
  std::vector<StageMemory> stages = assess_stages(scenario, job, regime);
  // No figure has what a run needs outside its steps, or on the host for its data.
  if (const Published& run = scenario.published;
      run.is_own && run.out_of_memory && !ran_out_in_step(run))
    for (StageMemory& stage : stages) stage.fit = std::max(stage.fit, Fit::kMayFit);
  // A failure has shown that neither the error nor the software is in the job's favor.
  if (binding_failure(regime, scenario.software.measured_runs) != nullptr) return stages;
  // A workstation's board takes twice the memory that its topology assumes.
  const bool may_have_more = scenario.topology.node.is_host_memory_assumed;
  for (StageMemory& stage : stages)
    if (stage.share() <= kDoesNotFitFrom + kUncertainExcess &&
        (stage.fits_on_host() || (may_have_more && stage.on_host / stage.host_capacity <= 2)))
      stage.fit = std::min(stage.fit, Fit::kMayFit);
  if (std::ranges::count(stages, Fit::kDoesNotFit, &StageMemory::fit) > 0 &&
      fits_with_savings(scenario, stages))
    for (StageMemory& stage : stages) stage.fit = std::min(stage.fit, Fit::kMayFit);
  return stages;
}

Bytes estimate_reserved(const Scenario& scenario, const Plan& plan, std::uint32_t device,
                        Bytes fixed, Bytes moving) {
  const StackProfile& stack = stack_on(scenario, device);
  double factor = scenario.traits.expandable_segments ? 1 : stack.fragmentation;
  if (routes_varying_sizes(scenario, plan))
    factor = stack.fragmentation * stack.expert_fragmentation;
  return fixed + Bytes(std::llround(factor * static_cast<double>(moving.value()))) +
         blas_workspaces(scenario, plan, device) + context_of(scenario, plan, device);
}

double memory_factor(const Scenario& scenario, const Plan& plan) {
  const std::vector<Observation>& runs = scenario.software.measured_runs;
  if (std::ranges::none_of(runs, [](const Observation& run) { return run.memory_ratio > 0; }))
    return 1;
  return memory_correction(workload_regime(scenario, plan), runs).factor;
}

std::optional<std::int64_t> memory_cp_rank(const Plan& plan) {
  return plan.cp > 1 ? std::optional(plan.cp - 1) : std::nullopt;
}

Job lower_for_memory(const Scenario& scenario, Plan plan) {
  LoweringRows rows;
  rows.context = memory_cp_rank(plan);
  rows.without_operands = true;
  if (plan.recompute == Recompute::kToFit) plan.recompute = Recompute::kFull;
  return on_own_devices(scenario,
                        lower(scenario.model, plan, scenario.training, scenario.traits, rows));
}

double memory_risk(const std::vector<StageMemory>& stages) {
  double chance = 0;
  for (const StageMemory& stage : stages)
    chance = std::max({chance, stage.out_of_memory_chance, host_out_of_memory_chance(stage)});
  return chance;
}

bool fits_in_memory(const Scenario& scenario, const Plan& plan, Bytes budget) {
  return memory_risk(scenario, plan, budget).has_value();
}

std::optional<double> memory_risk(const Scenario& scenario, const Plan& plan, Bytes budget) {
  const Job job = lower_for_memory(scenario, plan);
  const Regime regime = workload_regime(scenario, plan);
  std::vector<StageMemory> stages;
  for (std::size_t i = 0; i < job.programs.size(); ++i) {
    stages.push_back(assess_stage(scenario, plan, job, i, regime, budget));
    if (stages.back().fit == Fit::kDoesNotFit) return std::nullopt;
  }
  return memory_risk(stages);
}

}  // namespace stepcast
