// Tells whether a run that does not fit in memory would fit with LoRA or QLoRA.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "sim/predict/result/step_report.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {

/// The prediction of a run that fits in memory. `settings` has the further arguments that it needs
/// besides --lora or --qlora, such as " --set ...".
struct FittingRun {
  std::string settings;
  Report report;
};

/// Returns lines that say whether the command fits with --lora and with --qlora added, each with
/// its time and cost; "" if neither applies to `asked`. `fit` predicts or searches the changed
/// command, and returns nothing if that does not fit.
std::string adapter_advice(
    const ScenarioArguments& arguments, const Scenario& asked,
    const std::function<std::optional<FittingRun>(const ScenarioArguments&)>& fit);

}  // namespace stepcast::cli
