// Suggests cheaper training settings, such as FP8 or a larger batch, as scenario overrides. Also
// builds the override that applies the parallelism plan found by a search.
#pragma once

#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

struct TrainingChange {
  std::string what;     ///< the change's name, such as "FP8"
  std::string setting;  ///< the override, formatted as a --set argument
  std::string flags;    ///< the command-line flags that apply the change
  /// What the user must verify, such as that the model still converges. Empty if the change cannot
  /// affect the training result.
  std::string condition;
  std::string words;  ///< `flags` in plain English
};

/// Returns the changes that may make `scenario` cheaper: padding-free batches, FP8, packing and,
/// last, a larger batch.
std::vector<TrainingChange> cheaper_trainings(const Scenario& scenario);

/// Returns the --set argument, "plan={...}", that replaces a scenario's plan with `plan`.
std::string plan_setting(const Plan& plan);

}  // namespace stepcast
