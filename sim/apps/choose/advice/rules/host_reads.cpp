// Detects a script that reads many values from the GPU, as with item(), and waits for each.

#include "sim/apps/choose/advice/cpu_waits.h"
#include "sim/apps/choose/advice/rule.h"

namespace stepcast::advice {
namespace {

std::optional<Finding> find_host_reads(const EditableStep& step, const Report&) {
  const FrequentWaits waits = frequent_waits(step, WaitCause::kRead);
  if (waits.positions.empty()) return {};
  return Finding{
      {.sources = heaviest_first(step, waits.by_source),
       .change = "one .item() or .tolist() instead of " + std::to_string(waits.positions.size()),
       .how = "Each read waits for the GPU. Combine the values there, as with torch.stack(), or "
              "get_total_norm() for gradients."},
      // The model needs its values before it goes on, so one read stays there.
      [waits, in_model = last_read_in_model(step)](EditableStep& edited) {
        for (const Position at : waits.positions)
          if (at != waits.positions.back() && at != in_model) edited.remove(at);
      }};
}

}  // namespace

Rule host_reads_rule() { return {.find = find_host_reads}; }

}  // namespace stepcast::advice
