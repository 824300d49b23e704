#include "tools/cli/common/rl_step.h"

#include "sim/apps/rl/rl/rl_report.h"
#include "sim/base/messages/problem_codes.h"
#include "tools/cli/common/progress.h"

namespace stepcast::cli {

void require_fit(const RlScenario& scenario, const RlMemory& memory) {
  if (memory.fit != Fit::kDoesNotFit) return;
  throw Error(
      ErrorKind::kInfeasible,
      {{.file = scenario.trainer.file,
        .message = rl_memory_text(memory) +
                   ". `stepcast search` finds settings that fit. RL memory is not validated, and "
                   "predict --ignore-memory times the step anyway",
        .code = problem_code::kOutOfMemory}});
}

RlPrediction predict_rl_with_progress(const RlScenario& scenario) {
  const Activity activity("simulating");
  return predict_rl(scenario);
}

}  // namespace stepcast::cli
