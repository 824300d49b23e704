// Hyperparameter search by successive halving: which trials train for how long, and their losses as
// a table or JSON. The caller does the training.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "kernels/runtime/training/halving.h"
#include "sim/scenario/scenario.h"
#include "sim/study/tuned_fields.h"

namespace stepcast {

struct TrialSearch {
  std::string scenario;
  std::vector<TunedField> fields;
  std::int64_t trials = 27;  ///< in the first rung; Hyperband chooses the number itself
  std::int64_t steps = 81;   ///< of the trials in the last rung
  bool hyperband = false;
  std::uint64_t seed = 1;
};

struct LiveTrial {
  TunedValues values;
  Scenario scenario;  ///< with those values
  double rate = 0;    ///< the learning rate
  TrialLosses losses;
};

/// Trains a trial for `steps` steps, and returns its mean loss on `held_out_batches` batches:
/// infinity if it diverged.
using TrainTrial = std::function<double(const LiveTrial& trial, std::int64_t steps,
                                        std::int64_t held_out_batches)>;

/// Runs all trials, each on the same number of tokens whatever its batch size. `progress` receives
/// the number of finished training runs, and of all.
std::vector<LiveTrial> run_trials(const TrialSearch& search, const Library& library,
                                  const TrainTrial& train,
                                  const std::function<void(std::size_t, std::size_t)>& progress);

/// Returns the trial with the lowest loss among those that trained longest.
const LiveTrial& best_of(const std::vector<LiveTrial>& trials);

/// `device` names what the trials ran on.
std::string trials_table(const TrialSearch& search, const std::vector<LiveTrial>& trials,
                         const std::string& device);
std::string trials_json(const TrialSearch& search, const std::vector<LiveTrial>& trials,
                        const std::string& device);

}  // namespace stepcast
