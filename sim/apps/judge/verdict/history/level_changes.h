// Finds lasting changes of a run's step time. tools/manual/evidence.md describes the method.
#pragma once

#include <optional>
#include <vector>

#include "sim/apps/judge/verdict/history/step_series.h"

namespace stepcast {

struct LevelChange {
  std::int64_t step = 0;  ///< the first step of the interval in which the change begins
  Seconds before, after;  ///< the mean step times, without stalls
  bool is_gradual = false;
  bool begins_at_restart = false;
  /// The step from which the step time is back at `before`, if the change was temporary.
  std::optional<std::int64_t> end_step = {};
  bool ends_at_restart = false;

  bool is_slowdown() const { return after > before; }
};

struct StepLevels {
  std::vector<LevelChange> changes = {};  ///< in the order of the log
  Seconds first{0}, current{0};           ///< the mean step times at both ends, without stalls
};

/// Returns the levels of `series`, which must not be empty. Takes linear time.
StepLevels step_levels(const StepSeries& series);

}  // namespace stepcast
