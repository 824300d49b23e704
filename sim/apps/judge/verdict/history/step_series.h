// Separates the time of each interval of a log into ordinary steps and a stall.
#pragma once

#include <optional>
#include <vector>

#include "sim/apps/interop/timings/run_times.h"

namespace stepcast {

/// An interval of a log, with its wall-clock times in seconds.
struct SeriesPoint {
  StepInterval::Kind kind = StepInterval::Kind::kTraining;
  std::int64_t last_step = 0;
  double steps = 0;
  double start = 0;     ///< the time since the beginning of the first interval
  double duration = 0;  ///< includes `untimed` and `stall`
  double untimed = 0;
  double usual = 0;  ///< the median time per step of the neighboring training intervals
  double noise = 0;  ///< the largest excess over `steps * usual` that is no stall
  double stall = 0;  ///< the excess over `steps * usual`, or 0 if noise explains it
  /// Whether the program is starting or restarting. A later warm-up, as of an epoch, is no startup.
  bool is_startup = false;

  std::int64_t first_step() const;
  /// Returns the coarsest resolution that a clock can have if it measured `duration`.
  double coarsest_tick() const;
  double per_step() const { return duration / steps; }
  bool is_ordinary() const { return kind == StepInterval::Kind::kTraining && stall == 0; }
};

using StepSeries = std::vector<SeriesPoint>;

/// Returns the number of consecutive slow intervals that make a slowdown instead of a stall, in a
/// series of `size` intervals.
inline std::size_t shortest_level(std::size_t size) { return size < 20 ? 3 : 5; }

/// Returns the number of steps in `series`, including repeated ones.
double logged_steps(const StepSeries& series);

/// Returns the series of `intervals`, or an empty one if none of them has training steps. An
/// interval without steps or without time is merged into the next one.
StepSeries step_series(const std::vector<StepInterval>& intervals);

// Finds lasting changes of a run's step time. tools/manual/evidence.md describes the method.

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
