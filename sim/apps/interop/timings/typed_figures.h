// Reads measurements as people type them: "6.42s", "163k tokens/s total", "1m30s, 54 GiB reserved".
#pragma once

#include <optional>

#include "sim/apps/interop/timings/times_recorder.h"

namespace stepcast {

// Finds the peak GPU memory among the sizes that a log reports.

struct PeakReading {
  double bytes = 0;
  std::string_view kind = {};  ///< as MeasuredUnit::memory_kind
  std::string field = {};
  bool may_be_percentage = false;  ///< The field has no unit, and a value of at most 100.
};

/// Returns the largest size of each field that clearly is a peak, or that `stated` names.
std::vector<PeakReading> read_peaks(const LoggedTimes& log, const TimedJob& job,
                                    std::span<const StatedReading> stated);

struct TypedFigures {
  std::optional<PossibleReading> speed = {};  ///< its `field` is the typed text
  std::vector<PeakReading> peaks = {};
  bool out_of_memory = false;
};

/// Returns whether `text` is "oom" or starts like a number, and is not plainly a file name.
bool looks_like_figures(std::string_view text);

/// Throws Error(kInput) for a value that cannot be read, or that has several possible readings.
TypedFigures typed_figures(const std::string& text, const TimedJob& job,
                           std::span<const StatedReading> stated);

}  // namespace stepcast
