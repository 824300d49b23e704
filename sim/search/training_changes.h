// Overrides of a scenario: those that a plan search does not make because they affect the training,
// and the one that saves its result.
#pragma once

#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

struct TrainingChange {
  std::string what;       ///< the change's name, such as "FP8"
  std::string setting;    ///< the override, as --set takes it
  std::string flags;      ///< the command-line flags that apply the change
  std::string condition;  ///< what the user has to check; empty if the change is harmless
};

/// Returns the changes that may make `scenario` cheaper: padding-free batches, FP8, packing and,
/// last, a larger batch.
std::vector<TrainingChange> cheaper_trainings(const Scenario& scenario);

/// Returns the override that replaces a scenario's plan.
std::string plan_setting(const Plan& plan);

}  // namespace stepcast
