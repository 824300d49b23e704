// Detects a script that calls torch.cuda.empty_cache() in every step.
#include <algorithm>

#include "sim/apps/choose/advice/rule.h"

namespace stepcast::advice {
namespace {

std::optional<Finding> find_empty_cache(const EditableStep& step, const Report&) {
  const bool empties = std::ranges::any_of(step.entries(), [](const StepEntry& entry) {
    const auto* const call = std::get_if<AllocatorCall>(&entry);
    return call && call->kind == AllocatorCall::Kind::kEmptyCache;
  });
  if (!empties) return {};
  return Finding{
      {.sources = {step.rank().sites.empty_cache},
       .change = "remove torch.cuda.empty_cache()",
       .how =
           "It makes each step allocate from the driver again, which the predicted time omits."}};
}

}  // namespace

Rule empty_cache_rule() { return {.find = find_empty_cache, .stage = Stage::kRemark}; }

}  // namespace stepcast::advice
