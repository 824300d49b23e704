// Detects activations that accumulate from step to step, usually through a running sum of losses
// that has not been detached. `stepcast capture` rejects such a script, so this rule applies to
// records made with --force or by earlier releases.
#include "sim/apps/choose/advice/rule.h"

namespace stepcast::advice {
namespace {

std::optional<Finding> find_kept_graph(const EditableStep& step, const Report& report) {
  // Growth is reported only if it fills the GPU's memory within this many steps. The value equals
  // LONGEST_RUN_THAT_FAILS in tools/python/stepcast_capture/session.py.
  constexpr double kLongestRun = 1000;
  SourceWeights bytes, counts;
  for (std::uint32_t id = 0; id < step.num_allocations(); ++id) {
    const Allocation& tensor = step.allocation(id);
    if (tensor.category != BufferCategory::kActivations) continue;
    const int change = int{step.outlives_step(id)} - int{step.predates_step(id)};
    counts[tensor.source] += change;
    bytes[tensor.source] += change * static_cast<double>(tensor.size.value());
  }
  double growth = 0;
  for (const auto& [source, size] : bytes) growth += counts[source] != 0 ? size : 0;
  if (growth * kLongestRun < static_cast<double>(report.memory_capacity.value())) return {};
  // A positive `steps` in the capture record's header means that the recorder checked for memory
  // growth over several steps. In that case, report growth only if the recorder warned about it.
  if (step.header().steps > 0 && !step.header().has_warning(kMemoryGrowthCode)) return {};
  std::erase_if(bytes, [&](const auto& line) { return counts[line.first] <= 0; });
  return Finding{{.sources = heaviest_first(step, bytes),
                  .change = "detach() what outlives the step",
                  .how = "Each step keeps more tensors, so the run will exhaust the memory.",
                  .fails_without = true}};
}

}  // namespace

Rule kept_graph_rule() {
  return {.find = find_kept_graph, .stage = Stage::kRemark, .needs_gpu = false};
}

}  // namespace stepcast::advice
