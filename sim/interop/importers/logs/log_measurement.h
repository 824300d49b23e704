// Extracts the measured step time and peak memory from a training log, for the `measured` section
// of the run's scenario.
#pragma once

#include <string>
#include <vector>

#include "sim/base/messages/note.h"
#include "sim/interop/importers/logs/training_log.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns one problem for each fact in `log` that contradicts `scenario`.
std::vector<Problem> contradictions(const TrainingLog& log, const Scenario& scenario);

struct LogMeasurement {
  Published figures = {};  ///< `figures.source` is empty if the log has no measurement
  /// Sentences that describe each measurement, or explain why it is missing.
  std::vector<Note> notes = {};
};

/// Returns the median step time after the warm-up, and the peak memory. `scenario` must not
/// contradict `log`.
LogMeasurement measurement_of(const TrainingLog& log, const Scenario& scenario);

}  // namespace stepcast
