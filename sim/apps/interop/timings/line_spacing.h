// Finds the number of optimizer steps between two lines that have no step counter.
#pragma once

#include "sim/apps/interop/timings/times_recorder.h"
#include "sim/base/messages/note.h"

namespace stepcast {

struct LineSpacing {
  double steps = 0;  ///< 0 if the series has a counter, or if nothing shows the spacing
  std::optional<Note> warning = {};  ///< set if the spacing was inferred rather than stated
};

LineSpacing line_spacing(const RecordSeries& series, const LoggedTimes& log, const TimedJob& job,
                         std::span<const StatedReading> stated);

}  // namespace stepcast
