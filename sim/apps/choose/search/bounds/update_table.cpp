#include "sim/apps/choose/search/bounds/update_table.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "sim/apps/choose/search/bounds/idle_costs.h"
#include "sim/apps/choose/search/bounds/pass_table.h"
#include "sim/lowering/lower.h"
#include "sim/model/parts.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {
namespace {

/// Returns a no-op that signals the event of the last backward kernel. It replaces the forward and
/// backward passes, so that the optimizer step, which waits for that event, can be simulated alone.
Op end_of_passes(const Program& program) {
  Op end;
  end.stream = Stream::kCompute;
  end.what = HostWait{};
  for (std::size_t call = program.calls.size() - 1; call-- > 0 && end.signals == kNone;)
    for (const Op& op : program.blocks[program.calls[call].block].ops)
      if (std::holds_alternative<Compute>(op.what) && op.signals != kNone) end.signals = op.signals;
  return end;
}

/// Returns a program with only the optimizer step. Operands and frees are removed, since timing
/// does not need them.
Program update_of(const Program& program) {
  Program update;
  update.num_microbatches = 1;
  Block block = program.blocks[program.calls.back().block];
  for (Op& op : block.ops) {
    if (auto* const compute = std::get_if<Compute>(&op.what)) compute->operands.clear();
    if (auto* const collective = std::get_if<Collective>(&op.what)) collective->parts.clear();
  }
  std::erase_if(block.ops, [](const Op& op) { return std::holds_alternative<Free>(op.what); });
  block.ops.insert(block.ops.begin(), end_of_passes(program));
  update.blocks = {std::move(block)};
  return update;
}

std::int64_t resident_bytes(const Program& program) {
  std::int64_t sum = 0;
  for (const Buffer& buffer : program.buffers)
    if (buffer.resident && !buffer.on_host && buffer.scope == Scope::kStep)
      sum += buffer.size.value();
  return sum - program.evictable.value();
}

/// Extrapolates a size linearly to `layers` layers, from its values with one layer (`one`) and two
/// layers (`two`). The result is clamped at 0, because some sizes shrink as layers are added, such
/// as the padding of Muon's matrix batches.
std::int64_t grown(std::int64_t one, std::int64_t two, std::int64_t layers) {
  return std::max<std::int64_t>(one + (two - one) * (layers - 1), 0);
}

/// Extrapolates the optimizer-step programs for one and two layers to `layers` layers. If the two
/// programs have different numbers of ops, returns `one` unchanged, which gives a looser bound.
Program with_layers(const Program& one, const Program& two, std::int64_t layers) {
  Program result = one;
  std::vector<Op>& ops = result.blocks.front().ops;
  const std::vector<Op>& more = two.blocks.front().ops;
  if (ops.size() != more.size()) return result;
  for (std::size_t i = 0; i < ops.size(); ++i) {
    auto* const compute = std::get_if<Compute>(&ops[i].what);
    const auto* const larger = std::get_if<Compute>(&more[i].what);
    if (compute && larger)
      for (std::size_t d = 0; d < compute->kernel.dims.size(); ++d)
        compute->kernel.dims[d] = grown(compute->kernel.dims[d], larger->kernel.dims[d], layers);
    auto* const collective = std::get_if<Collective>(&ops[i].what);
    const auto* const longer = std::get_if<Collective>(&more[i].what);
    if (collective && longer)
      collective->size = Bytes(grown(collective->size.value(), longer->size.value(), layers));
  }
  return result;
}

}  // namespace

const std::vector<UpdateTable::Small>& UpdateTable::small(const PlanKey& key, const Plan& plan,
                                                          bool last_stage) {
  const auto [at, is_new] = small_.try_emplace(key);
  if (!is_new) return at->second;
  Plan small = plan;
  small.pp = std::min<std::int64_t>(plan.pp, 2);
  small.virtual_stages = small.micro_batch_size = 1;
  small.schedule = "one_f_one_b";
  small.stages = for_any_stages(plan.stages);
  small.sequence_parallel = false;
  small.recompute = Recompute::kNone;
  small.tp_overlap.reset();
  small.experts.overlap = small.experts.shared_overlap = false;
  Training training = scenario_.training;
  const bool repeats = training.global_batch_size > plan.dp * plan.micro_batch_size;
  training.global_batch_size = small.dp * (repeats ? 2 : 1);
  training.formats.full_precision_layers = 0;
  Traits traits = scenario_.traits;
  traits.stage_balance = StageBalance::kBalanced;
  // Receive buffers hold inputs that the bound on activations counts, and shrink with sequence
  // parallelism.
  traits.static_receive_buffers = traits.pytorch_pipeline = false;
  for (const LayerKind& kind : layer_kinds(scenario_.model)) {
    const auto lowered = [&](std::int64_t layers) {
      Model model = with_layers(scenario_.model, kind, layers * small.pp);
      // Untie the embedding and the head, so that the lower bound holds for every pipeline
      // schedule. A V-shaped schedule places both on the first stage, and so needs no all-reduce
      // for tied weights.
      if (small.pp > 1 && !last_stage) model.tied_embeddings = false;
      return lower_stage(model, small, training, traits, last_stage ? small.pp - 1 : 0, 0,
                         &graphs_[{at->second.size(), model.tied_embeddings}]);
    };
    const Program one = lowered(1), two = lowered(2);
    lowered_ops_ += count_block_ops(one) + count_block_ops(two);
    at->second.push_back({.one = update_of(one),
                          .two = update_of(two),
                          .resident_one = resident_bytes(one),
                          .resident_two = resident_bytes(two)});
  }
  return at->second;
}

const std::vector<StageUpdate>& UpdateTable::of(const Plan& plan, bool last_stage,
                                                std::int64_t layers) {
  const bool repeats = scenario_.training.global_batch_size > plan.dp * plan.micro_batch_size;
  const PlanKey key = plan_key(plan, kOptimizerStep, {plan.pp > 1, repeats, last_stage});
  const auto [at, is_new] = updates_.try_emplace({key, layers});
  if (!is_new) return at->second;
  for (const Small& stage : small(key, plan, last_stage)) {
    const Program program = with_layers(stage.one, stage.two, layers);
    const IdleCosts costs = idle_costs(program, models_);
    StageUpdate& update = at->second.emplace_back();
    const Block& block = program.blocks.front();
    std::vector<std::uint32_t> positions(block.ops.size());
    std::iota(positions.begin(), positions.end(), 0);
    update.update = IdleStretch(block, 0, block.ops.size(), true, positions, update.transfers);
    update.update.set_kernel_times(costs.kernels.front());
    for (const double seconds : costs.issue.front()) update.issue += seconds;
    update.resident = grown(stage.resident_one, stage.resident_two, layers);
  }
  return at->second;
}

}  // namespace stepcast
