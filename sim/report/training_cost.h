// The time and cost of training that tables and pages show for a prediction.
#pragma once

#include <string>

#include "sim/predict/result/step_report.h"

namespace stepcast {

struct TrainingCost {
  std::string amount;  ///< the amount of training that is priced: "2 T tokens"
  bool ends = true;    ///< false if failures keep the run from finishing; the figures are then 0
  Seconds time{};
  Dollars rent{};
  Joules energy{};
};

/// Returns the cost of the scenario's whole training run, including failures and checkpoints. If
/// the scenario does not give the number of tokens, returns the cost of 10^12 tokens, or of 10^9
/// images or samples, without failures or checkpoints.
TrainingCost training_cost(const Scenario& scenario, const Report& report);

/// Returns the rent of training_cost(), or the cost of the same training on an owned cluster.
Dollars money_of_training(const Scenario& scenario, const Report& report);

}  // namespace stepcast
