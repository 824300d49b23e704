// Reports the effect of stragglers and jitter on a prediction, as text and as JSON.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/apps/choose/stragglers/jitter.h"
#include "sim/apps/choose/stragglers/slow_part.h"
#include "sim/base/answer/figures.h"

namespace stepcast {

/// The requested stragglers and jitter.
struct Unevenness {
  std::vector<SlowPart> slow;
  std::optional<Jitter> jitter;
};

struct UnevenSteps {
  /// The step time without the stragglers: `without` is the simulated time, and `expected_without`
  /// is that time after correction with measured runs. Both are zero if no straggler was requested.
  Seconds without{}, expected_without{};
  Seconds expected_with{};
  /// The step times sampled with jitter, in ascending order: `drawn` holds the simulated times, and
  /// `expected_drawn` the times after correction with measured runs. Both are empty without jitter.
  std::vector<Seconds> drawn, expected_drawn;
  /// The mean idle time that the stragglers add to a rank's step.
  Seconds straggler_wait{};
  /// The breakdown of a rank's idle time. The wait for stragglers (`straggler_wait`) is a separate
  /// entry, and is subtracted from the collectives and pipeline bubbles in which it occurs.
  std::vector<Share> idle = {};
};

/// Returns the step times with the stragglers and jitter in `asked`. `even` is the scenario without
/// stragglers, `slow` is the scenario with stragglers, and `report` is the prediction for `slow`.
///
/// An expected step time is the simulated time corrected with measured runs, and this correction
/// may differ between the two scenarios. If that would make stragglers appear to speed up the step,
/// the expected step time in `report` is raised to compensate.
UnevenSteps uneven_steps(const Scenario& even, const SlowCluster& slow, Report& report,
                         const Unevenness& asked, const DrawProgress& progress = {});

/// Returns the lines of the text report that describe stragglers and jitter. Returns no lines if
/// neither was requested.
LabeledLines uneven_steps_lines(const Unevenness& asked, const UnevenSteps& steps);
/// Returns the figures "slow_parts" and "jitter", each only if it was requested.
Figures uneven_steps_figures(const Unevenness& asked, const UnevenSteps& steps);

}  // namespace stepcast
