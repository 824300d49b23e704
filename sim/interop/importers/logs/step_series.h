// The step times that a log reports, and their median after the warm-up.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

namespace stepcast {

/// What one line of a log reports about the steps since the previous such line.
struct LoggedStep {
  std::int64_t step = 0;   ///< the number of the last of these steps
  double value = 0;        ///< their mean time, or a figure proportional to it
  std::int64_t batch = 0;  ///< the global batch size of the last step; 0: not logged
};

struct StepStatistics {
  double median = 0, p10 = 0, p90 = 0;
  std::int64_t steps = 0;
  bool has_pauses = false;  ///< every interval had a pause, so the figures include pauses
};

class StepSeries {
 public:
  /// Returns whether `report` shows that the run has restarted: it is for an earlier step, and its
  /// time differs from the one recorded for that step. If the time matches, the report is a
  /// duplicate from another rank, whose output may be delayed by any number of lines.
  bool restarts_at(const LoggedStep& report) const;
  /// Adds a report, unless it repeats an earlier step. A series keeps at most 2^18 reports, evenly
  /// spaced over the run.
  void add(const LoggedStep& report);
  /// Records that the next report includes something other than training steps.
  void note_pause() { has_pause_ = true; }

  bool empty() const { return recent_.empty(); }
  /// Returns the latest report. The series must not be empty.
  const LoggedStep& last() const { return recent_.back(); }

  /// Returns the statistics of the reports after the warm-up whose global batch size is `batch` or
  /// not logged. The warm-up consists of the first `unusable` reports, extended to cover the first
  /// ten steps but not beyond half of all reports. Returns nothing if no report remains.
  std::optional<StepStatistics> statistics(std::int64_t batch, std::size_t unusable = 1) const;

 private:
  struct Interval {
    LoggedStep report;
    std::int64_t steps = 0;
    bool has_pause = false;
    bool changes_batch = false;
  };

  std::vector<Interval> intervals_;
  std::vector<LoggedStep> recent_;
  std::int64_t count_ = 0;
  std::int64_t stride_ = 1;  ///< `intervals_` keeps one of every `stride_` reports
  bool has_pause_ = false;
};

}  // namespace stepcast
