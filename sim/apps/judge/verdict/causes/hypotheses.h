// A hypothesis is one form of a cause at one severity, with the state that it gives the job.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "sim/apps/judge/verdict/causes/cause_table.h"

namespace stepcast {

struct Hypothesis {
  const CauseKind* cause;
  const CauseForm* form;
  double factor;
  StepState state;
  double effect;  ///< ln(step time with the fault / without it); 0 if time is not simulated
  double prior;
  double chance = 0;  ///< the posterior probability

  std::string text() const;
};

/// Returns the state of the simulator's job with a fault, or nothing if it cannot have that fault.
std::optional<StepState> state_with(const StateSimulator& simulator, const CauseForm& form,
                                    double factor);

/// Returns the hypotheses of all severities of `form`, interpolated between a few simulations. The
/// result is most precise where the step takes `ratio` times as long as without the fault.
std::vector<Hypothesis> hypotheses_of(const CauseKind& cause, const CauseForm& form,
                                      const StateSimulator& simulator, double ratio);

/// Splits `all` into the ranges of consecutive hypotheses that have the same `key`.
template <typename Key>
std::vector<std::span<const Hypothesis>> grouped_by(std::span<const Hypothesis> all,
                                                    Key Hypothesis::*key) {
  std::vector<std::span<const Hypothesis>> groups;
  for (std::size_t first = 0, end = 0; first < all.size(); first = end) {
    while (end < all.size() && all[end].*key == all[first].*key) ++end;
    groups.push_back(all.subspan(first, end - first));
  }
  return groups;
}

double total_chance(std::span<const Hypothesis> hypotheses);
/// Returns the severity that fits the measurements best, in the likeliest form of `hypotheses`.
const Hypothesis& best_fit(std::span<const Hypothesis> hypotheses);

}  // namespace stepcast
