// A live run as curves for TensorBoard, written as its steps are done. Tags are those of a
// prediction (report/predicted_events.h), so that both lie in one chart.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "kernels/runtime/live/live_records.h"
#include "sim/program/job.h"
#include "sim/report/event_file.h"

namespace stepcast {

/// One of the steps that all ranks have done: `loss` and `step_time_s`; `tokens_per_s`;
/// `learning_rate`; where ranks kept them (LiveOptions::keeps_channels) `wait/...`, seconds in
/// which a rank waits, and `bytes_sent/...` of a rank: means over ranks, by what the wait is for.
std::vector<EventScalar> scalars_of_step(const Job& job, std::span<const RankRecords* const> ranks,
                                         std::size_t index, double tokens_per_step);

class RunEvents {
 public:
  /// Throws as EventFile does. The job outlives it.
  RunEvents(const std::string& folder, const Job& job, double tokens_per_step);

  /// `ranks` have what they had at the last call, and more. Throws Error(kIo) when it can't be
  /// written.
  void update(std::span<const RankRecords* const> ranks);

 private:
  const Job& job_;
  double tokens_per_step_;
  EventFile file_;
  std::size_t steps_ = 0, evaluations_ = 0, disagreements_ = 0;  ///< that are written
};

}  // namespace stepcast
