// Suggests no_sync() if DDP all-reduces the gradients after every microbatch, not only the last.
#include <algorithm>
#include <map>
#include <set>

#include "sim/apps/choose/advice/rule.h"

namespace stepcast::advice {
namespace {

/// The all-reduces of one backward pass, and the positions of its first and last operator.
struct ReducingPass {
  Position begin = 0, end = 0;
  /// The number of optimizer operators before this pass. Passes with the same count accumulate
  /// gradients for the same optimizer step.
  int update = 0;
  std::vector<Position> reductions = {};
  std::set<std::uint32_t> buckets = {};
};

std::vector<ReducingPass> reducing_passes(const EditableStep& step) {
  std::vector<ReducingPass> passes;
  bool is_in_backward = false;
  int updates = 0;
  for (Position at = 0; at < step.entries().size(); ++at) {
    if (const auto* op = std::get_if<RecordedOperator>(&step.entries()[at])) {
      const bool was_in_backward = std::exchange(
          is_in_backward, op->phase == Phase::kBackward || op->phase == Phase::kRecompute);
      updates += op->phase == Phase::kOptimizer;
      if (is_in_backward && !was_in_backward) passes.push_back({.begin = at, .update = updates});
      if (is_in_backward) passes.back().end = at;
    }
    const auto* const transfer = std::get_if<RecordedTransfer>(&step.entries()[at]);
    if (transfer && is_in_backward && transfer->kind == CollectiveKind::kAllReduce &&
        step.rank().groups[transfer->group].role == GroupRole::kData &&
        transfer->written.size() == 1 && step.predates_step(transfer->written[0])) {
      passes.back().reductions.push_back(at);
      passes.back().buckets.insert(transfer->written[0]);
    }
  }
  std::erase_if(passes, [](const ReducingPass& pass) { return pass.reductions.empty(); });
  return passes;
}

void skip_reductions(EditableStep& step, const ReducingPass& pass) {
  for (const Position at : pass.reductions) step.remove(at);
  const auto is_bucket = [&](const RecordedTensor& tensor) {
    return pass.buckets.contains(tensor.allocation);
  };
  for (Position at = pass.begin; at <= pass.end; ++at)
    if (const auto* op = std::get_if<RecordedOperator>(&step.entries()[at]);
        op && step.is(*op, "copy mul div") &&
        (std::ranges::any_of(op->inputs, is_bucket) || std::ranges::any_of(op->outputs, is_bucket)))
      step.remove(at);
}

std::optional<Finding> find_no_sync(const EditableStep& step, const Report&) {
  const std::vector<ReducingPass> passes = reducing_passes(step);
  std::vector<ReducingPass> needless;
  for (std::size_t i = 0; i + 1 < passes.size(); ++i)
    if (passes[i].update == passes[i + 1].update && passes[i].buckets == passes[i + 1].buckets)
      needless.push_back(passes[i]);
  if (needless.empty() || runs_code_in(step, "deepspeed/")) return {};
  Edit edit{.sources = step.rank().sites.model_calls,
            .change = worded_for(step, {.plain = "with model.no_sync()",
                                        .accelerate = "with accelerator.no_sync(model)"}),
            .how =
                "Enclose both the forward and the backward pass of every microbatch but the last "
                "before each update, also that of an epoch's remainder.",
            .caveat =
                "Until a step's last microbatch, each rank has its own gradients, so nothing may "
                "clip, log or apply them, and all ranks must agree on which one is the last.",
            .numerics = Numerics::kRounding,
            .changes_collectives = true};
  if (const std::vector<PassSite>& sites = step.rank().sites.passes;
      needless.size() + 1 == passes.size() && sites.size() == 1) {
    edit.sources = {sites[0].forward};
    edit.changes = {{"no_sync", {}, {std::to_string(passes.size())}}};
  }
  if (step.has(kBatchNorms))
    edit.caveat += " DDP then broadcasts BatchNorm's running statistics less often.";
  return Finding{edit, [needless](EditableStep& edited) {
                   for (const ReducingPass& pass : needless) skip_reductions(edited, pass);
                 }};
}

}  // namespace

Rule no_sync_rule() { return {.find = find_no_sync, .needs_gpu = false}; }

}  // namespace stepcast::advice
