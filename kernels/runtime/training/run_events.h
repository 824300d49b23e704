// Writes a live run to TensorBoard as its steps complete. The tags match those of a prediction
// (report/predicted_events.h), so both appear in one chart.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "kernels/runtime/live/live_records.h"
#include "sim/program/job.h"
#include "sim/report/event_file.h"

namespace stepcast {

/// Returns the scalars of a step that all ranks have completed: `loss`, `step_time_s`,
/// `tokens_per_s` and `learning_rate`. With LiveOptions::keeps_channels, also `wait/...` (seconds)
/// and `bytes_sent/...`: means over ranks, grouped by what the rank waits for.
std::vector<EventScalar> scalars_of_step(const Job& job, std::span<const RankRecords* const> ranks,
                                         std::size_t index, double tokens_per_step);

class RunEvents {
 public:
  /// Throws as EventFile does. The job outlives it.
  RunEvents(const std::string& folder, const Job& job, double tokens_per_step);

  /// Writes the records added since the last call; `ranks` must still contain the earlier ones.
  /// Throws Error(kIo) if the file cannot be written.
  void update(std::span<const RankRecords* const> ranks);

 private:
  const Job& job_;
  double tokens_per_step_;
  EventFile file_;
  std::size_t steps_ = 0, evaluations_ = 0, disagreements_ = 0;  ///< already written
};

}  // namespace stepcast
