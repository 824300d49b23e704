// Detects a script that copies many tensors to the GPU, and waits for each copy.

#include "sim/apps/choose/advice/cpu_waits.h"
#include "sim/apps/choose/advice/rule.h"

namespace stepcast::advice {
namespace {

std::optional<Finding> find_blocking_copies(const EditableStep& step, const Report&) {
  const FrequentWaits waits = frequent_waits(step, WaitCause::kUpload);
  if (waits.positions.empty()) return {};
  return Finding{
      {.sources = heaviest_first(step, waits.by_source),
       .change =
           "non_blocking=True for " + std::to_string(waits.positions.size()) + " copies to the GPU",
       .how = "Pin the batches (pin_memory=True), and create constants once, on the GPU."},
      [waits](EditableStep& edited) {
        for (const Position at : waits.positions) edited.remove(at);
      }};
}

}  // namespace

Rule blocking_copies_rule() { return {.find = find_blocking_copies}; }

}  // namespace stepcast::advice
