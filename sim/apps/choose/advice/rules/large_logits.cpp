// Suggests a chunked loss if GPU memory is tight, and the logits and their copies in the loss take
// a large share of it.
#include <algorithm>

#include "sim/apps/choose/advice/rule.h"
#include "sim/base/quantity_text.h"

namespace stepcast::advice {
namespace {

std::optional<Finding> find_large_logits(const EditableStep& step, const Report& report) {
  constexpr double kCopies = 3;  // the logits, their softmax and its gradient
  constexpr double kLeastShare = 0.15;
  if (report.fit == Fit::kFits) return {};
  for (const Position at : step.operators()) {
    const RecordedOperator& op = step.op(at);
    if (!step.is(op, "_log_softmax") || op.outputs.empty()) continue;
    const Bytes size(static_cast<std::int64_t>(op.outputs[0].bytes));
    if (kCopies * (size / report.memory_capacity) < kLeastShare) continue;
    return Finding{{.sources = heaviest_first(step, {{op.source, 1}}),
                    .change = worded_for(step, {"compute the head and the loss in chunks",
                                                "TrainingArguments(use_liger_kernel=True)"}),
                    .how = "The loss holds several copies of the logits, of " + to_text(size) +
                           " each; LigerFusedLinearCrossEntropyLoss holds none.",
                    .numerics = Numerics::kRounding}};
  }
  return {};
}

}  // namespace

Rule large_logits_rule() { return {.find = find_large_logits, .stage = Stage::kRemark}; }

}  // namespace stepcast::advice
