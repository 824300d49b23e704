// Hyperparameter search by successive halving. Decides how long each trial trains, and reports the
// losses. The caller does the training.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "kernels/runtime/training/halving.h"
#include "sim/apps/choose/study/tuned_fields.h"
#include "sim/base/answer/answer.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct TrialSearch {
  std::string scenario;
  std::vector<TunedField> fields;
  std::int64_t trials = 27;  ///< the number of trials in the first round; ignored with Hyperband
  std::int64_t steps = 81;   ///< training steps of each trial in the last round
  bool hyperband = false;
  std::uint64_t seed = 1;
};

struct LiveTrial {
  TunedValues values;
  Scenario scenario;  ///< the scenario with this trial's hyperparameter values applied
  double rate = 0;    ///< the learning rate
  TrialLosses losses;
};

/// A callback that trains one hyperparameter trial for `steps` steps, and returns its mean loss on
/// `held_out_batches` validation batches, or infinity if it diverged.
using TrainTrial = std::function<double(const LiveTrial& trial, std::int64_t steps,
                                        std::int64_t held_out_batches)>;

/// Runs a hyperparameter search and returns its trials with their losses. Trials in one round train
/// on equally many tokens, whatever their batch size. `progress` receives the finished and the
/// total number of training runs.
std::vector<LiveTrial> run_trials(const TrialSearch& search, const Library& library,
                                  const TrainTrial& train,
                                  const std::function<void(std::size_t, std::size_t)>& progress);

/// Returns the best hyperparameter trial: the one with the lowest loss among those that trained
/// longest.
const LiveTrial& best_of(const std::vector<LiveTrial>& trials);

/// Returns the answer, whose CSV has a row for each round of each trial. `device` is the name of
/// the device that they were trained on.
Answer trials_answer(const TrialSearch& search, const std::vector<LiveTrial>& trials,
                     const std::string& device);

}  // namespace stepcast
