// Detects batches with many padding tokens, which take as long as real tokens.

#include "sim/apps/choose/advice/rule.h"
#include "sim/base/printed.h"

namespace stepcast::advice {
namespace {

std::optional<Finding> find_padding(const EditableStep& step, const Report&) {
  const double share = step.rank().sites.padding.value_or(0);
  if (share < 0.25) return {};
  return Finding{
      {.sources = step.rank().sites.model_calls,
       .change = "pack the samples, or group them by length",
       .how = printed("%.0f %% of the captured batches' tokens are padding.", 100 * share),
       .numerics = Numerics::kBatches}};
}

}  // namespace

Rule padding_rule() { return {.find = find_padding, .stage = Stage::kRemark, .needs_gpu = false}; }

}  // namespace stepcast::advice
