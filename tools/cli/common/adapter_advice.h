// Tells whether a run that does not fit in memory would fit with LoRA or QLoRA.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "sim/predict/result/step_report.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {

/// The prediction for a run that fits in memory. `settings` holds the command-line arguments that
/// the run needs in addition to --lora or --qlora, such as " --set ...".
struct FittingRun {
  std::string settings;
  Report report;
};

/// Returns lines of advice on whether the scenario `asked` would fit in memory with --lora or
/// --qlora, including the resulting time and cost. Returns "" if neither option applies. The
/// callback `fit` runs the prediction or search with the modified arguments, and returns nullopt if
/// the run does not fit.
std::string adapter_advice(
    const ScenarioArguments& arguments, const Scenario& asked,
    const std::function<std::optional<FittingRun>(const ScenarioArguments&)>& fit);

}  // namespace stepcast::cli
