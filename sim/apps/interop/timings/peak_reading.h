// Finds the peak GPU memory among the sizes that a log reports.
#pragma once

#include "sim/apps/interop/timings/times_recorder.h"

namespace stepcast {

struct PeakReading {
  double bytes = 0;
  std::string_view kind = {};  ///< as MeasuredUnit::memory_kind
  std::string field = {};
  bool may_be_percentage = false;  ///< The field has no unit, and a value of at most 100.
};

/// Returns the largest size of each field that clearly is a peak, or that `stated` names.
std::vector<PeakReading> read_peaks(const LoggedTimes& log, const TimedJob& job,
                                    std::span<const StatedReading> stated);

}  // namespace stepcast
