// Successive halving: many trials train for a few steps, the best third for three times as many,
// and so on until one is left [Jamieson and Talwalkar 2016]. Hyperband repeats this in several
// brackets, from many short trials to few long ones, since it is not known in advance how early a
// good trial stands out [Li et al. 2018, algorithm 1].
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

namespace stepcast {

/// One round in which `trials` trials train for `steps` steps. Each trains from scratch, so its
/// final loss is that of a training run of this length.
struct Rung {
  std::int64_t trials = 0, steps = 0;

  bool operator==(const Rung&) const = default;
};

/// The best 1 / kKept of a rung's trials advance.
inline constexpr std::int64_t kKept = 3;

/// Returns `halvings` + 1 rungs. Each has a third of the trials and three times the steps of the
/// previous one, and the last has `steps` steps.
std::vector<Rung> rungs_of(std::int64_t trials, std::int64_t steps, int halvings);
/// Returns rungs that end with one or two trials of `steps` steps, or fewer rungs if the first
/// would otherwise have less than one step.
std::vector<Rung> successive_halving(std::int64_t trials, std::int64_t steps);
/// Returns the Hyperband brackets, each with separate trials.
std::vector<std::vector<Rung>> hyperband(std::int64_t steps);

/// The result of a trial: its steps and loss in every rung that it reached.
struct TrialLosses {
  struct Behind {
    std::int64_t steps = 0;
    double loss = 0;  ///< infinity where the training diverged
  };
  std::vector<Behind> rungs;
};

/// Trains trials 0 to rungs.front().trials - 1. `train` returns a loss. Ties go to the earlier
/// trial, and a diverged trial does not advance.
std::vector<TrialLosses> run_rungs(
    std::span<const Rung> rungs,
    const std::function<double(std::size_t trial, std::int64_t steps)>& train);

/// Returns the trial with the lowest loss among those that trained longest, preferring trials that
/// did not diverge.
std::size_t best_trial(std::span<const TrialLosses> trials);

}  // namespace stepcast
