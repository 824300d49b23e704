// Finds the step time in what a TimesRecorder collected: it chooses the series of the training
// steps, decides what its counter counts, and lets its witnesses (witnesses.h) decide.
#pragma once

#include "sim/apps/interop/timings/series_timeline.h"
#include "sim/apps/interop/timings/times_recorder.h"
#include "sim/base/messages/note.h"

namespace stepcast {

struct StepReading {
  std::optional<StepStatistics> statistics = {};  ///< in seconds; unset: the log has no step time
  RunTimes times = {};
  std::vector<Note> warnings = {};
  /// The value of --measured-as that names the field that was read; empty if the user has named it.
  std::string option = {};
};

/// Returns the step times of the log `file`. Throws Error(kInput) with the code
/// "ambiguous_measurement" if neither the log, nor physics, nor `stated` decides between readings.
StepReading read_steps(const LoggedTimes& log, const std::string& file, const TimedJob& job,
                       const LogHints& hints = {}, std::span<const StatedReading> stated = {});

/// Describes what a log without a step time has, and what it would need.
std::string missing_times_text(const LoggedTimes& log);

}  // namespace stepcast
