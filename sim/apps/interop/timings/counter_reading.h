// Decides whether the counter of a series counts optimizer steps, microbatches, samples or tokens.
#pragma once

#include "sim/apps/interop/timings/series_timeline.h"
#include "sim/base/messages/note.h"

namespace stepcast {

struct CounterReading {
  StatedReading::Counts counts = StatedReading::Counts::kSteps;
  std::optional<Note> warning = {};
  double counts_per_step = 1;  ///< 0 if the job does not state the amount that is counted
  double microbatches = 1;     ///< the number per step, if the log's iterations are microbatches
};

/// `timeline` must take each count for one step.
CounterReading read_counter(const SeriesTimeline& timeline, const LogHints& hints,
                            std::span<const StatedReading> stated);

StatedReading::Counts counts_stated_in(std::span<const StatedReading> readings);
/// Names the counter of a series in a sentence.
std::string counter_name(const RecordSeries& series);

}  // namespace stepcast
