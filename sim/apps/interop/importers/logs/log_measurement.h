// Extracts the measured step time and peak memory from a training log, for the `measured` section
// of the run's scenario.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/interop/importers/logs/training_log.h"
#include "sim/apps/interop/timings/run_times.h"
#include "sim/base/messages/note.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns one problem for each fact in `log` that contradicts `scenario`.
std::vector<Problem> contradictions(const TrainingLog& log, const Scenario& scenario);

struct LogMeasurement {
  Published figures = {};  ///< `figures.source` is empty if the log has no measurement
  /// Sentences that describe each measurement, or explain why it is missing.
  std::vector<Note> notes = {};
  RunTimes times = {};
};

/// Returns the median step time after the warm-up, and the peak memory. `scenario` must not
/// contradict `log`. `readings` are the values of --measured-as. Throws Error(kInput) with the code
/// "ambiguous_measurement" if the log can be read in several ways.
LogMeasurement measurement_of(const TrainingLog& log, const Scenario& scenario,
                              std::span<const std::string> readings = {});

/// Adds the warning about the ending or the health of `log`, if any, to `notes`, and a failure to
/// `times`. `readings` are the values of --measured-as.
void add_logged_failure(const TrainingLog& log, std::span<const std::string> readings,
                        RunTimes& times, std::vector<Note>& notes);

/// Returns whether `text` is "oom" or starts like a number, and is not plainly a file name.
bool is_typed_measurement(std::string_view text);

/// Reads typed values such as "6.42s,54GiB". Throws Error(kInput) for one that is malformed or
/// ambiguous.
LogMeasurement typed_measurement(const std::string& text, const Scenario& scenario,
                                 std::span<const std::string> readings = {});

}  // namespace stepcast
