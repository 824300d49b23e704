#include "sim/apps/choose/search/bounds/pass_table.h"

#include <algorithm>
#include <limits>
#include <numeric>
#include <optional>

#include "sim/apps/choose/search/bounds/idle_costs.h"
#include "sim/apps/choose/search/economies.h"
#include "sim/apps/choose/search/training_changes.h"
#include "sim/base/fields/field_table.h"
#include "sim/lowering/lower.h"
#include "sim/memory/memory.h"
#include "sim/model/parts.h"
#include "sim/model/tasks.h"
#include "sim/plan/expert_grid.h"
#include "sim/plan/expert_load.h"
#include "sim/plan/rules/schedule_rules.h"

namespace stepcast {
namespace {

/// The number of layers in the reduced model from which the bounds are read. Two is the minimum
/// that shows how a layer runs when another layer follows it.
constexpr std::int64_t kLayers = 2;

/// Returns five indices into `block`: the first kernel of each module (embedding, two layers and
/// head) in execution order, followed by block.ops.size(). The index of a module without kernels is
/// also block.ops.size().
std::vector<std::size_t> starts_of_parts(const Block& block, bool is_forward) {
  const auto kernel_of = [&](std::int64_t layer, std::size_t from) {
    for (; from < block.ops.size(); ++from)
      if (std::holds_alternative<Compute>(block.ops[from].what) &&
          block.ops[from].origin.layer == layer)
        break;
    return from;
  };
  std::vector<std::size_t> starts = {kernel_of(-1, 0)};
  for (std::int64_t i = 0; i < kLayers; ++i)
    starts.push_back(kernel_of(is_forward ? i : kLayers - 1 - i, 0));
  starts.push_back(kernel_of(-1, starts.back()));
  starts.push_back(block.ops.size());
  return starts;
}

/// Returns the index of the first GPU-to-host copy after the last kernel of a backward pass, or the
/// number of ops if there is none.
///
/// A layer's gradients are offloaded after the kernels of the next module. If the embedding is
/// frozen, the copies of both layers therefore follow the last kernel. The caller ends the last
/// layer's ops at the returned index, so that this layer is not charged for both copies.
std::size_t start_of_last_offload(const Block& block) {
  std::size_t start = block.ops.size();
  for (std::size_t op = start; op-- > 0 && !std::holds_alternative<Compute>(block.ops[op].what);)
    if (std::holds_alternative<HostCopy>(block.ops[op].what)) start = op;
  return start;
}

/// Returns the index of the first kernel after the next data-parallel collective, if the kernels
/// from `op` up to that collective only add or copy gradients. Otherwise returns `op`.
///
/// With sharded gradients, a layer's kernels are followed by the addition of the previous layer's
/// reduced shard, and only then by the layer's own reduction. Both happen once for each layer.
std::size_t end_of_reduction(const Block& block, std::size_t op) {
  bool has_reduced = false;
  for (std::size_t next = op; next < block.ops.size(); ++next) {
    const Op& candidate = block.ops[next];
    if (std::holds_alternative<Compute>(candidate.what)) {
      if (has_reduced) return next;
      if (candidate.origin.phase != Phase::kGradientSync) break;
    } else if (const auto* const collective = std::get_if<Collective>(&candidate.what)) {
      has_reduced |= collective->kind == CollectiveKind::kReduceScatter;
    }
  }
  return op;
}

bool is_tensor_collective_outside_layers(const Op& op) {
  const auto* const collective = std::get_if<Collective>(&op.what);
  return collective && collective->channel == Channel::kTensor && op.origin.layer < 0;
}

/// Splits the passes of a two-layer program into those of the embedding, a layer and the head.
class Reader {
 public:
  /// Appends the distinct ops of `program` to small.distinct. Later calls of read() add the
  /// collectives that they find to small.passes.transfers.
  Reader(const Program& program, const Plan& plan, bool has_adapters, SmallPasses& small)
      : program_(program),
        shares_weights_(plan.zero_stage > 1),
        reduces_by_layer_(shares_weights_ && plan.replicas.bucket_elements == 0),
        has_adapters_(has_adapters),
        transfers_(small.passes.transfers) {
    const JobOps ops({&program, 1}, {});
    std::vector<Op>& distinct = small.distinct.blocks.front().ops;
    numbers_ = ops.of_program(0);
    for (std::vector<std::uint32_t>& of_block : numbers_)
      for (std::uint32_t& number : of_block) number += static_cast<std::uint32_t>(distinct.size());
    distinct.reserve(distinct.size() + ops.distinct().size());
    for (const JobOps::DistinctOp& op : ops.distinct())
      distinct.push_back(
          {.waits_for = {}, .what = *op.what, .origin = {}, .captured = op.captured});
  }

  void read(Pass pass, BlockId id, PartPasses& embedding, PartPasses& layer, PartPasses& head) {
    const Block& block = program_.blocks[id];
    const bool is_forward = pass == Pass::kForward;
    std::vector<std::size_t> starts = starts_of_parts(block, is_forward);
    if (!is_forward && reduces_by_layer_)
      starts[kLayers + 1] = end_of_reduction(block, starts[kLayers + 1]);
    if (!is_forward && shares_weights_)
      starts[kLayers + 1] = std::min(starts[kLayers + 1], start_of_last_offload(block));
    PartPasses& first = is_forward ? embedding : head;
    PartPasses& last = is_forward ? head : embedding;
    // Choose which of the two layers represents every layer of the model. Normally it is the layer
    // that runs first, because another layer follows it.
    //
    // A backward pass instead uses the layer that runs second (layer 0) if gradients are sharded,
    // because the other layer's gradient reduction overlaps with it. It also does so with LoRA,
    // because layer 0 then computes no input gradient and is the cheapest layer.
    const bool is_second = !is_forward && (shares_weights_ || has_adapters_);
    PartPasses* const parts[] = {&first, is_second ? nullptr : &layer, is_second ? &layer : nullptr,
                                 &last};
    for (std::size_t i = 0; i < std::size(parts); ++i) {
      if (!parts[i] || starts[i] >= starts[i + 1]) continue;
      PassStretches& stretches = parts[i]->passes[static_cast<std::size_t>(pass)];
      stretches.last = stretch(id, starts[i], starts[i + 1], true);
      // If layer 0 represents every layer, the embedding runs next. It launches and waits for ops
      // that a following layer does not have, such as the all-gather of sequence parallelism. To
      // avoid charging every layer for them, treat layer 0 as if no module followed it.
      const bool precedes_embedding = is_second && parts[i] == &layer;
      stretches.followed =
          precedes_embedding ? stretches.last : stretch(id, starts[i], starts[i + 1], false);
      for (std::size_t op = starts[i]; op < starts[i + 1]; ++op)
        if (!precedes_embedding || !is_tensor_collective_outside_layers(block.ops[op]))
          parts[i]->ops[static_cast<std::size_t>(pass)].push_back(numbers_[id][op]);
      if (parts[i] == &layer && shares_weights_ && !is_forward)
        add_reductions(block, starts[i], starts[i + 1]);
      if (is_forward) parts[i]->kept = kept_by(block, starts[i], starts[i + 1]);
      if (pass == Pass::kBackward && !shares_weights_)
        parts[i]->extra = memory_of(block, starts[i], starts[i + 1]).height;
    }
    // With LoRA, the first layer saves different activations than later layers. Take the smaller of
    // the two sizes, so that it is a lower bound for every layer.
    if (is_forward && has_adapters_)
      layer.kept = std::min(layer.kept, kept_by(block, starts[2], starts[3]));
  }

  /// Appends to `found` the collectives of `kind` that every layer has in the block `id`. They are
  /// recognized by having the elements of one of the layer's reductions, or of one of its `shards`,
  /// so call this after read(). All-gathers count only on the stream of the reductions, because
  /// those from ZeRO++'s secondary copy overlap with them.
  void read_like_reductions(BlockId id, CollectiveKind kind, std::span<const std::int64_t> shards,
                            std::vector<ChannelTransfer>& found) const {
    const auto elements = [](const Collective& of) { return of.size.value() / size_of(of.dtype); };
    for (const Collective* const reduction : reductions_) {
      std::int64_t count = 0;
      for (const Op& op : program_.blocks[id].ops)
        if (const auto* const other = std::get_if<Collective>(&op.what);
            other && other->kind == kind && other->channel != Channel::kTensor &&
            (kind != CollectiveKind::kAllGather || op.stream == Stream::kData) &&
            elements(*other) > 0 && elements(*reduction) % elements(*other) == 0 &&
            std::ranges::contains(shards, elements(*reduction) / elements(*other)) &&
            ++count == kLayers)
          found.push_back({other->channel, transfer_of(*other)});
    }
  }

 private:
  void add_reductions(const Block& block, std::size_t begin, std::size_t end) {
    for (const Op& op : std::span(block.ops).subspan(begin, end - begin))
      if (const auto* const collective = std::get_if<Collective>(&op.what);
          collective && op.stream == Stream::kData &&
          collective->kind == CollectiveKind::kReduceScatter)
        reductions_.push_back(collective);
  }

  struct Memory {
    /// Net bytes allocated by a range of ops: `left` at its end, and `height` at its peak.
    std::int64_t left = 0, height = 0;
  };

  IdleStretch stretch(BlockId id, std::size_t begin, std::size_t end, bool is_last) {
    return {program_.blocks[id], begin, end, is_last, numbers_[id], transfers_};
  }

  /// Returns the bytes that a module's forward pass, the ops [begin, end), leaves allocated.
  std::int64_t kept_by(const Block& block, std::size_t begin, std::size_t end) const {
    // Move both boundaries back over the preceding Alloc ops, because the allocations just before a
    // module's first kernel belong to that module.
    for (std::size_t* edge : {&begin, &end})
      while (*edge > 0 && *edge < block.ops.size() &&
             std::holds_alternative<Alloc>(block.ops[*edge - 1].what))
        --*edge;
    return std::max<std::int64_t>(memory_of(block, begin, end).left, 0);
  }

  Memory memory_of(const Block& block, std::size_t begin, std::size_t end) const {
    Memory memory;
    for (std::size_t op = begin; op < end; ++op) {
      const What& what = block.ops[op].what;
      if (const auto* const taken = std::get_if<Alloc>(&what))
        memory.left += bytes_of(taken->buffer);
      if (const auto* const freed = std::get_if<Free>(&what))
        memory.left -= bytes_of(freed->buffer);
      // Sample the peak only at kernels: allocations after the last one belong to the next module.
      if (std::holds_alternative<Compute>(what))
        memory.height = std::max(memory.height, memory.left);
    }
    return memory;
  }

  /// Returns the size of a temporary buffer, or 0 for a buffer that is allocated for the whole
  /// step. With ZeRO-2 or ZeRO-3, only activations and logits count, because a temporary weight
  /// buffer may have been prefetched for another module.
  std::int64_t bytes_of(BufferId id) const {
    const Buffer& buffer = program_.buffers[id];
    const bool counts = !shares_weights_ || buffer.category == BufferCategory::kActivations ||
                        buffer.category == BufferCategory::kLoss;
    return counts && buffer.takes_memory && !buffer.resident ? buffer.size.value() : 0;
  }

  const Program& program_;
  // numbers_[b][i] is the index in SmallPasses::distinct of op i of block b.
  std::vector<std::vector<std::uint32_t>> numbers_;
  bool shares_weights_, reduces_by_layer_, has_adapters_;
  std::vector<ChannelTransfer>& transfers_;
  std::vector<const Collective*> reductions_;  // of one layer's sharded gradients
};

/// Returns the data-parallel size for the two-layer program: the fewest replicas with which a layer
/// has the same ops as under `plan`. For ZeRO-2 and ZeRO-3, it returns at least the most replicas
/// that the cluster allows. That gives the smallest shards, so one program provides a lower bound
/// for every pipeline depth.
std::int64_t small_dp(const Scenario& scenario, const Plan& plan) {
  // Keep the plan's dp if the dense or expert weights are sharded over just one rank. They then
  // need no collectives, even with ZeRO-3, and a larger dp would add collectives.
  const ExpertGrid grid(plan);
  if (plan.sharers() == 1 || (plan.zero_stage > 1 && grid.sharers == 1)) return plan.dp;
  if (scenario.traits.fsdp2 && plan.zero_stage == 3)
    // Keep the plan's dp. FSDP2's padding grows with dp, so costs computed with a larger dp could
    // exceed the real ones.
    return plan.dp;
  if (plan.zero_stage > 1) {
    // From kManyGpus on, the kernels on a shard take next to no time. Such clusters are treated as
    // larger ones, so that the sizes of a comparison share their programs.
    constexpr std::int64_t kManyGpus = 64, kSharedGpus = 4096;
    std::int64_t dp = std::max(scenario.num_gpus / plan.tp / plan.cp, plan.dp);
    while (scenario.num_gpus >= kManyGpus && dp * plan.tp * plan.cp < kSharedGpus) dp *= 2;
    return dp;
  }
  if (plan.replicas.shard_group > 0) return plan.dp;
  // One complete set of experts spans `copy` replicas. Use up to two sets, so that the program
  // includes the reduction of expert gradients.
  const std::int64_t ranks = grid.ranks * grid.tensor_ranks;
  const std::int64_t copy = ranks / std::gcd(ranks, plan.tp * plan.cp);
  return std::min(plan.dp, 2 * copy);
}

/// Reduces `plan` for the two-layer model: one pipeline stage, the data-parallel size from
/// small_dp(), and no overlap of gradient reductions, parameter all-gathers or token dispatch.
Plan small_plan(const Scenario& scenario, const Plan& plan, bool splits_backward) {
  Plan small = plan;
  small.pp = small.virtual_stages = 1;
  small.stages = nullptr;
  small.schedule = splits_backward ? "zb_h1" : "one_f_one_b";
  small.overlap_grad_reduce = false;
  if (plan.zero_stage < 2) {
    // Keep shard_group (HSDP). It adds communicators, so dropping it would number the communicators
    // differently than in the real plan.
    small.replicas = {.shard_group = plan.replicas.shard_group};
    small.zero_stage = plan.replicas.shard_group > 0 ? 1 : 0;
  }
  if (pipelines_fsdp2(plan, scenario.traits)) {
    small.replicas.defer_grad_sync = plan.replicas.defer_grad_sync.value_or(true);
    small.replicas.reshard_after_backward = plan.replicas.reshard_after_backward.value_or(false);
  }
  // Disable the overlap of the parameter all-gather. With it, the program would contain two
  // different forward passes, and the bound reads only one.
  small.replicas.overlap_param_gather = false;
  // Disable expert-parallel overlap in the reduced plan. The lower bound accounts for it
  // separately, by assuming that token dispatch overlaps with compute
  // (IdleNetwork::joins_replicas()).
  small.experts.overlap = false;
  small.dp = small_dp(scenario, plan);
  return small;
}

/// Returns whether the lower bounds must be computed without the dtype casts of torch.autocast.
/// Plans with ZeRO-1 or offloading have no such casts. Plans with a pipeline have a smaller
/// residual stream than a single-stage program with autocast, so bounds from such a program would
/// be too high.
bool ignores_autocast(const Plan& plan) {
  const bool has_replicas = plan.sharers() > 1 || ExpertGrid(plan).copies > 1;
  return plan.zero_stage < 2 && ((plan.zero_stage == 1 && has_replicas) ||
                                 plan.replicas.offload != Offload::kNone || plan.pp > 1);
}

/// Subtracts the largest possible padding from the sizes of the data-parallel collectives, so that
/// they remain lower bounds. The two-layer program pads its weights for `copies` ranks, whereas the
/// real plan may have fewer ranks and thus less padding.
void allow_for_padding(std::vector<ChannelTransfer>& transfers, std::int64_t copies) {
  // Weights are laid out in up to three contiguous ranges (weight_placement.h). Each range is
  // padded by less than one element per rank, and an element has at most 4 bytes.
  constexpr std::int64_t kRuns = 3, kElement = 4;
  for (ChannelTransfer& transfer : transfers)
    if (transfer.channel == Channel::kData)
      transfer.what.size =
          std::max(transfer.what.size - Bytes(kRuns * kElement * copies), Bytes(0));
}

/// Returns the program block that implements each pass, indexed by Pass. An entry is kNone if the
/// schedule has no such pass.
std::array<BlockId, kNumPasses> blocks_of(const Program& program, const Plan& plan) {
  std::array<BlockId, kNumPasses> blocks;
  blocks.fill(kNone);
  const std::vector<Action> actions =
      find_schedule(plan.schedule).actions({.microbatches = program.num_microbatches});
  for (std::size_t i = 0; i < actions.size(); ++i) {
    BlockId& block = blocks[static_cast<std::size_t>(actions[i].pass)];
    // Use the last forward pass and the first backward pass, because a step's first forward pass
    // and last backward pass may do extra work.
    if (block == kNone || actions[i].pass == Pass::kForward) block = program.calls[i].block;
  }
  return blocks;
}

/// Adds the kernel times of one pass to the modules of `whole`. A kernel outside the layers belongs
/// to the embedding or to the head, depending on whether it runs before or after them.
void add_kernels(const Block& block, const std::vector<double>& seconds, std::size_t pass,
                 WholeModel& whole) {
  bool is_head = pass != static_cast<std::size_t>(Pass::kForward);
  for (std::size_t i = 0; i < block.ops.size(); ++i) {
    const Origin& origin = block.ops[i].origin;
    if (!std::holds_alternative<Compute>(block.ops[i].what) || origin.phase == Phase::kGradientSync)
      continue;
    if (origin.layer >= 0) is_head = pass == static_cast<std::size_t>(Pass::kForward);
    const std::size_t piece = origin.layer < 0 && is_head
                                  ? whole.kernels.size() - 1
                                  : static_cast<std::size_t>(origin.layer + 1);
    whole.kernels[piece][pass] += seconds[i];
  }
}

void add_memory(const Program& program, const Block& forward, bool counts_gradients,
                WholeModel& whole) {
  const auto size_in = [](const Buffer& buffer, BufferCategory category) {
    return buffer.category == category && !buffer.on_host ? buffer.size.value() : 0;
  };
  using enum BufferCategory;
  for (const Buffer& buffer : program.buffers) {
    // Skip temporary buffers, such as LAMB's update directions, which exist only during the
    // optimizer step.
    if (!buffer.resident) continue;
    whole.weights += size_in(buffer, kParameters);
    if (counts_gradients) whole.weights += size_in(buffer, kGradients);
    whole.optimizer += size_in(buffer, kOptimizerState);
  }
  for (const Op& op : forward.ops)
    for (const BufferCategory saved : {kActivations, kLoss}) {
      if (const auto* const taken = std::get_if<Alloc>(&op.what))
        whole.kept += size_in(program.buffers[taken->buffer], saved);
      if (const auto* const freed = std::get_if<Free>(&op.what))
        whole.kept -= size_in(program.buffers[freed->buffer], saved);
    }
}

}  // namespace

Model small_model(const Model& model, const LayerKind& kind) {
  return with_layers(model, kind, kLayers);
}

PassTable::Key PassTable::key_of(const Plan& plan) const {
  const Traits& traits = scenario_.traits;
  const auto number = [](auto value) { return static_cast<std::int64_t>(value); };
  const bool shards = plan.zero_stage > 1;
  // Settings that do not affect the two-layer program are set to 0 in the key, so that more plans
  // share a cache entry.
  const std::int64_t zero_stage = shards ? plan.zero_stage : 0;
  const std::int64_t replicas = plan.dp > 1 ? small_dp(scenario_, plan) : 0;
  const std::int64_t offload =
      shards ? 2 * number(plan.replicas.offload) + plan.replicas.offload_activations : 0;
  return {plan_key(plan, kLayerPasses,
                   {number(plan.recompute), find_schedule(plan).splits_backward, zero_stage,
                    microbatches(plan, scenario_.training) > 1, plan.experts.node_gpus, replicas,
                    offload, pipelines_fsdp2(plan, traits),
                    traits.fp32_weights && ignores_autocast(plan)}),
          plan.recompute_detail.modules};
}

std::int64_t count_block_ops(const Program& program) {
  std::int64_t ops = 0;
  for (const Block& block : program.blocks) ops += std::ssize(block.ops);
  return ops;
}

Program PassTable::small_program(const Model& model, const Plan& small, const Plan& plan,
                                 GraphCache* graphs) const {
  Training training = scenario_.training;
  training.global_batch_size =
      small.dp * small.micro_batch_size * std::min<std::int64_t>(microbatches(plan, training), 2);
  // The loads of experts in memory depend on the layers of the real model, here in one stage.
  if (training.expert_load)
    field_access::to_change(training.expert_load).layers = scenario_.model.num_layers;
  Traits traits = scenario_.traits;
  traits.stage_balance = StageBalance::kBalanced;
  traits.fp32_weights &= !ignores_autocast(plan);
  // Run both layers of the reduced model in FP8 or FP4, even if the real model keeps its first and
  // last layers in 16 bits. The lower bound (CutTable) omits those 16-bit layers, so they need no
  // timing.
  if (is_layer_stack(model)) training.formats.full_precision_layers = 0;
  // Keep the gradients allocated for the whole step, so that they do not count as temporary memory
  // of the forward and backward passes. UpdateTable counts their memory separately.
  traits.set_grads_to_none = false;
  return lower_stage(model, small, training, traits, 0, 0, graphs);
}

const WholeModel& PassTable::whole_model(const Plan& plan) {
  const auto [at, is_new] = whole_models_.try_emplace(key_of(plan));
  WholeModel& whole = at->second;
  if (!is_new) return whole;
  whole.kernels.resize(static_cast<std::size_t>(scenario_.model.num_layers) + 2);
  // Return a bound of 0 for a multi-task model, because no single microbatch represents all of its
  // tasks.
  if (!tasks_of(scenario_.model).empty()) return whole;
  const Plan small = small_plan(scenario_, plan, find_schedule(plan).splits_backward);
  const Program program = small_program(scenario_.model, small, plan);
  lowered_ops_ += count_block_ops(program);
  const IdleCosts costs = idle_costs(program, models_);
  const auto blocks = blocks_of(program, small);
  for (std::size_t pass = 0; pass < kNumPasses; ++pass)
    if (blocks[pass] != kNone)
      add_kernels(program.blocks[blocks[pass]], costs.kernels[blocks[pass]], pass, whole);
  whole.dp = small.dp;
  add_memory(program, program.blocks[blocks.front()], !scenario_.traits.set_grads_to_none, whole);
  return whole;
}

SmallPasses PassTable::small_passes(const Plan& small, const Plan& plan) {
  SmallPasses result;
  result.distinct.blocks.resize(1);
  ModelPasses& entry = result.passes;
  PartPasses embedding, head;
  const std::vector<LayerKind> kinds = layer_kinds(scenario_.model);
  std::vector<GraphCache>& graphs = shared_ ? shared_->graphs : own_graphs_;
  graphs.resize(kinds.size());
  for (std::size_t kind = 0; kind < kinds.size(); ++kind) {
    const Model model = small_model(scenario_.model, kinds[kind]);
    const Program program = small_program(model, small, plan, &graphs[kind]);
    result.lowered_ops += count_block_ops(program);
    Reader reader(program, plan, scenario_.training.adapters != nullptr, result);
    PartPasses layer;
    embedding = head = {};
    const auto blocks = blocks_of(program, small);
    for (std::size_t pass = 0; pass < kNumPasses; ++pass)
      if (blocks[pass] != kNone)
        reader.read(static_cast<Pass>(pass), blocks[pass], embedding, layer, head);
    for (const BlockId block : blocks)
      if (block != kNone)
        reader.read_like_reductions(block, CollectiveKind::kAllGather, std::array{std::int64_t{1}},
                                    layer.gathers);
    reader.read_like_reductions(
        program.calls[program.calls.size() - 2].block, CollectiveKind::kAllReduce,
        std::array{small.sharers(), ExpertGrid(small).sharers}, layer.all_reduces);
    Bytes beside = program.library_buffers;
    if (plan.zero_stage > 1) {
      entry.working = std::max(
          entry.working, peak_of_pool(program, Pool::kCompute).value() - kLayers * layer.kept);
      for (int pool = 1; pool < kNumPools; ++pool)
        beside += peak_of_pool(program, static_cast<Pool>(pool));
    }
    entry.beside = std::max(entry.beside, beside.value());
    if (entry.kinds.empty()) entry.kinds.push_back({});
    entry.kinds.push_back(std::move(layer));
  }
  if (plan.zero_stage > 1) {
    // With ZeRO-2 or ZeRO-3, the ops of the embedding's backward pass include one layer's gradient
    // reduction. The bound already counts a reduction for every layer, so omit the embedding's
    // backward pass to avoid counting that reduction twice.
    for (const Pass pass : {Pass::kBackward, Pass::kWeights}) {
      const auto of_pass = static_cast<std::size_t>(pass);
      embedding.passes[of_pass] = {};
      embedding.ops[of_pass].clear();
    }
    allow_for_padding(entry.transfers, small.dp * small.cp);
  }
  entry.kinds.front() = std::move(embedding);
  entry.kinds.push_back(std::move(head));
  return result;
}

ModelPasses PassTable::timed(const SmallPasses& small) {
  lowered_ops_ += small.lowered_ops;
  const IdleCosts costs = idle_costs(small.distinct, models_);
  ModelPasses passes = small.passes;
  for (PartPasses& part : passes.kinds)
    for (std::size_t pass = 0; pass < kNumPasses; ++pass) {
      part.passes[pass].followed.set_kernel_times(costs.kernels.front());
      part.passes[pass].last.set_kernel_times(costs.kernels.front());
      for (const std::uint32_t op : part.ops[pass]) {
        part.issue_behind[pass] += costs.issue.front()[op];
        if (std::holds_alternative<Compute>(small.distinct.blocks.front().ops[op].what))
          part.issue[pass] += std::exchange(part.issue_behind[pass], 0);
      }
    }
  return passes;
}

const ModelPasses& PassTable::of(const Plan& plan) {
  // The maximum number of shared cache entries. At about 40 kB per entry, this limits the cache to
  // 80 MB.
  constexpr std::size_t kMaxShared = 2000;
  const auto [at, is_new] = entries_.try_emplace(key_of(plan));
  if (!is_new) return at->second;
  const Plan small = small_plan(scenario_, plan, find_schedule(plan).splits_backward);
  if (!shared_) return at->second = timed(small_passes(small, plan));
  std::pair key(std::get<PlanKey>(at->first), plan_setting(small));
  auto& shared = shared_->passes;
  auto known = shared.find(key);
  if (known == shared.end()) {
    if (shared.size() == kMaxShared) shared.clear();
    known = shared.emplace(std::move(key), small_passes(small, plan)).first;
  }
  return at->second = timed(known->second);
}

UntimedPasses& SharedPasses::of(const Scenario& scenario, bool is_shorter) {
  if (!first_) first_ = scenario;
  // Copy the plan so that settings_between() ignores it. Scenarios that differ only in their plans
  // can share a cache, because its entries are keyed by plan.
  first_->plan = scenario.plan;
  std::vector<std::string> settings = settings_between(*first_, scenario);
  // The GPU decides on the transposed copies of FP8 tensors, so no setting describes them.
  const Training& training = scenario.training;
  if (size_of(training.precision) == 1 && training.formats.transposed_copies)
    settings.emplace_back("transposed_copies");
  return passes_[{std::move(settings), is_shorter}];
}

}  // namespace stepcast
