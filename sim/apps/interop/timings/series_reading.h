// Reads the step times of one series, and describes how they were read.
#pragma once

#include "sim/apps/interop/timings/step_reading.h"

namespace stepcast {

struct SeriesReading : StepReading {
  /// The readings of an ambiguous series, which has no statistics.
  std::vector<PossibleReading> choices = {};
  bool is_of_training = true;  ///< whether a loss or a name shows that training steps were timed
};

/// `seconds_elsewhere` is the step time by other lines of the log, or 0. It settles an ambiguity.
SeriesReading read_series(const RecordSeries& series, const TimedJob& job, const LogHints& hints,
                          std::span<const StatedReading> stated, double seconds_elsewhere = 0);

}  // namespace stepcast
