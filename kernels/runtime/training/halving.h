// Successive halving: many trials train for a few steps, the best third of them for three times as
// many, and so on until one is left [Jamieson and Talwalkar 2016]. Hyperband does so several times,
// from many short trials to few long ones, since nobody knows beforehand how soon a good trial
// shows [Li et al. 2018, algorithm 1].
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

namespace stepcast {

/// So many trials train for so many steps, each from the start: what a trial learns in its last
/// step belongs to a training of that length.
struct Rung {
  std::int64_t trials = 0, steps = 0;

  bool operator==(const Rung&) const = default;
};

/// The best 1 / kKept of a rung go on.
inline constexpr std::int64_t kKept = 3;

/// `halvings` times fewer, and so often three times as long, up to `steps`.
std::vector<Rung> rungs_of(std::int64_t trials, std::int64_t steps, int halvings);
/// Down to one or two trials, which train for `steps`, as long as the first have a step.
std::vector<Rung> successive_halving(std::int64_t trials, std::int64_t steps);
/// Brackets of trials of their own.
std::vector<std::vector<Rung>> hyperband(std::int64_t steps);

/// What came of a trial: its loss behind so many steps, of every rung that it was in.
struct TrialLosses {
  struct Behind {
    std::int64_t steps = 0;
    double loss = 0;  ///< infinity where the training diverged
  };
  std::vector<Behind> rungs;
};

/// Trains trials 0 to rungs.front().trials - 1. `train` returns a loss. Of equal ones the earlier
/// trial is better; one that diverged goes nowhere.
std::vector<TrialLosses> run_rungs(
    std::span<const Rung> rungs,
    const std::function<double(std::size_t trial, std::int64_t steps)>& train);

/// The lowest loss behind the most steps, of those that did not diverge if there are any.
std::size_t best_trial(std::span<const TrialLosses> trials);

}  // namespace stepcast
