#include "tools/cli/common/rl_step.h"

#include "sim/html/pages/rl_page.h"
#include "sim/rl/rl_report.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"

namespace stepcast::cli {

void require_fit(const RlScenario& scenario, const RlMemory& memory) {
  if (memory.fit != Fit::kDoesNotFit) return;
  throw Error(
      ErrorKind::kInfeasible,
      {{.file = scenario.trainer.file,
        .message = rl_memory_text(memory) +
                   ". `stepcast search` finds settings that fit. RL memory is not validated, and "
                   "predict --ignore-memory times the step anyway"}});
}

void print_rl_step(const RlScenario& scenario, bool json, const std::string& page,
                   bool ignores_memory) {
  const RlPrediction prediction = [&] {
    const Activity activity("simulating");
    return predict_rl(scenario);
  }();
  if (!ignores_memory) require_fit(scenario, prediction.memory);
  if (!page.empty())
    write_output(page,
                 rl_page(rl_document(scenario, prediction, Detail::kPage), scenario, prediction));
  print(json ? rl_json(scenario, prediction)
             : to_text(rl_document(scenario, prediction, Detail::kUsual)));
}

}  // namespace stepcast::cli
