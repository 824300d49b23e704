#include "sim/apps/choose/search/bounds/boundary_table.h"

#include <algorithm>
#include <vector>

#include "sim/apps/choose/search/bounds/pass_table.h"
#include "sim/lowering/lower.h"

namespace stepcast {
namespace {

/// Returns whether any op on the compute stream waits for one of `events`.
bool is_awaited(const Program& program, const std::vector<EventId>& events) {
  for (const Block& block : program.blocks)
    for (const Op& op : block.ops)
      if (op.stream == Stream::kCompute &&
          std::ranges::find_first_of(op.waits_for, events) != op.waits_for.end())
        return true;
  return false;
}

}  // namespace

const BoundaryMessages& BoundaryTable::of(const Plan& plan) {
  const auto [at, is_new] = entries_.try_emplace(plan_key(plan, kStageMessages));
  BoundaryMessages& messages = at->second;
  if (!is_new) return messages;
  // Message sizes depend on neither the number of pipeline stages nor the data-parallel size, so
  // use two stages and one replica.
  Plan small = plan;
  small.pp = 2;
  small.dp = small.virtual_stages = 1;
  small.schedule = "one_f_one_b";
  small.stages = nullptr;
  small.recompute = Recompute::kNone;
  small.tp_overlap.reset();
  small.zero_stage = 0;
  small.overlap_grad_reduce = false;
  small.replicas = {};
  // Disable expert parallelism. Token dispatch stays within a stage, so it does not affect the
  // messages between stages.
  small.experts = {};
  Training training = scenario_.training;
  training.global_batch_size = small.micro_batch_size;
  Traits traits = scenario_.traits;
  traits.stage_balance = StageBalance::kBalanced;
  const Program program =
      lower_stage(small_model(scenario_.model, layer_kinds(scenario_.model).front()), small,
                  training, traits, 0);
  std::vector<EventId> sent;
  for (const Block& block : program.blocks)
    for (const Op& op : block.ops) {
      if (const auto* const send = std::get_if<Send>(&op.what)) {
        messages.activation = send->size;
        if (op.signals != kNone) sent.push_back(op.signals);
      }
      if (const auto* const receive = std::get_if<Recv>(&op.what))
        messages.gradient = receive->size;
    }
  messages.awaited = is_awaited(program, sent);
  return messages;
}

}  // namespace stepcast
