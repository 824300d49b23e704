// Turns a log into the `measured` figures of the scenario that describes its run.
#pragma once

#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/interop/importers/logs/training_log.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns one problem for each fact in `log` that contradicts `scenario`.
std::vector<Problem> contradictions(const TrainingLog& log, const Scenario& scenario);

struct LogMeasurement {
  Published figures = {};        ///< `figures.source` is empty if the log has no measurement
  std::vector<Note> notes = {};  ///< what was measured, or why not; one sentence each
};

/// Returns the median step time after the warm-up, and the peak memory. `scenario` must not
/// contradict `log`.
LogMeasurement measurement_of(const TrainingLog& log, const Scenario& scenario);

}  // namespace stepcast
