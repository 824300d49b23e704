// Detects a script that wraps the whole model in a single FSDP unit. FSDP then all-gathers all
// weights at once, and cannot overlap the all-gather with computation.

#include "sim/advice/rule.h"
#include "sim/base/quantity_text.h"
#include "sim/capture/other_replicas.h"

namespace stepcast::advice {
namespace {

std::optional<Finding> find_fsdp_wrap(const EditableStep& step, const Report&) {
  constexpr double kMaxWeights = 0.8, kSmallModel = 1e8;
  const auto parameters = static_cast<double>(step.header().parameters);
  if (parameters < kSmallModel || !shards_state(step.rank()) || runs_code_in(step, "deepspeed/"))
    return {};
  // True if the next operator in execution order belongs to a module of the model. Only an
  // all-gather directly before such an operator is attributed to FSDP. This excludes ZeRO-1, which
  // also gathers all weights but does so after the optimizer step.
  bool is_in_model = false;
  for (auto entry = step.entries().rbegin(); entry != step.entries().rend(); ++entry) {
    if (const auto* op = std::get_if<RecordedOperator>(&*entry)) is_in_model = op->module != 0;
    const auto* const gather = std::get_if<RecordedTransfer>(&*entry);
    if (!gather || !is_in_model || gather->kind != CollectiveKind::kAllGather ||
        step.rank().groups[gather->group].role != GroupRole::kData ||
        static_cast<double>(gather->size.value()) <
            kMaxWeights * parameters * static_cast<double>(size_of(gather->dtype)))
      continue;
    return Finding{
        {.sources = placement_sources(step),
         .change = worded_for(
             step, {.plain = step.has("fsdp.*") ? "fully_shard(block) for each block first"
                                                : "auto_wrap_policy=ModuleWrapPolicy({Block})",
                    .trainer = "fsdp=\"full_shard auto_wrap\" for the Trainer",
                    .lightning = "FSDPStrategy(auto_wrap_policy={Block})"}),
         .how = "One all-gather of " + to_text(gather->size) +
                " has most weights, and overlaps with nothing.",
         .forced = "fsdp_wrap"}};
  }
  return {};
}

}  // namespace

Rule fsdp_wrap_rule() { return {.find = find_fsdp_wrap}; }

}  // namespace stepcast::advice
