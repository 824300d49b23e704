// Suggests a larger microbatch if the GPU waits for kernel launches, and has memory to spare.
#include "sim/apps/choose/advice/rule.h"
#include "sim/base/printed.h"

namespace stepcast::advice {
namespace {

std::optional<Finding> find_larger_microbatch(const EditableStep& step, const Report& report) {
  Seconds computing;
  for (const Share& share : report.compute) computing += share.time;
  const double idle = 1 - computing / report.busy_time - report.communication_share;
  if (idle < 0.3 || report.cpu_load < 0.5 || report.memory[report.fullest_stage].share() > 0.5 ||
      step.header().has_warning(kCudaGraphsCode))
    return {};
  return Finding{{.sources = {},
                  .change = "a larger microbatch, or torch.compile(mode=\"reduce-overhead\")",
                  .how = printed("After any edits above, the GPU waits for the CPU in %.0f %% of "
                                 "the step. `stepcast tune "
                                 "--vary` compares sizes.",
                                 100 * idle),
                  .numerics = Numerics::kBatches}};
}

}  // namespace

Rule larger_microbatch_rule() { return {.find = find_larger_microbatch, .stage = Stage::kRemark}; }

}  // namespace stepcast::advice
