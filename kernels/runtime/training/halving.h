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

/// One round of successive halving, in which `trials` hyperparameter trials train for `steps`
/// steps. Each trains from scratch, so its final loss is that of a training run of this length.
struct Rung {
  std::int64_t trials = 0, steps = 0;

  bool operator==(const Rung&) const = default;
};

/// The reduction factor of successive halving: the best 1 / kKept of the trials advance to the next
/// round.
inline constexpr std::int64_t kKept = 3;

/// Returns a successive halving schedule of `halvings` + 1 rounds. The first has `trials` trials,
/// and the last has `steps` steps. Each round has a third of the trials and three times the steps
/// of the previous one.
std::vector<Rung> rungs_of(std::int64_t trials, std::int64_t steps, int halvings);
/// Returns the successive halving schedule that narrows `trials` trials down to one or two
/// finalists, which train for `steps` steps. The number of rounds is reduced if necessary so that
/// the first round trains for at least one step.
std::vector<Rung> successive_halving(std::int64_t trials, std::int64_t steps);
/// Returns the Hyperband brackets for trials of at most `steps` steps. Each bracket is a successive
/// halving schedule with separate trials.
std::vector<std::vector<Rung>> hyperband(std::int64_t steps);

/// The result of a hyperparameter trial: its training steps and loss in every round of successive
/// halving that it reached.
struct TrialLosses {
  struct Behind {
    std::int64_t steps = 0;
    double loss = 0;  ///< infinity if training diverged
  };
  std::vector<Behind> rungs;
};

/// Runs successive halving with the schedule `rungs` on trials 0 to rungs.front().trials - 1, and
/// returns their losses. `train` trains one trial and returns its loss. Ties go to the earlier
/// trial, and a diverged trial does not advance.
std::vector<TrialLosses> run_rungs(
    std::span<const Rung> rungs,
    const std::function<double(std::size_t trial, std::int64_t steps)>& train);

/// Returns the index of the hyperparameter trial with the lowest loss among those that trained
/// longest, preferring trials that did not diverge.
std::size_t best_trial(std::span<const TrialLosses> trials);

}  // namespace stepcast
