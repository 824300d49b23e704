// The step times that a log reports, and their median after the warm-up.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

namespace stepcast {

/// A step time from one log line, called a "report" in this file. It covers all training steps
/// since the previous such line.
struct LoggedStep {
  std::int64_t step = 0;   ///< the step number of the last step that the report covers
  double value = 0;        ///< the mean step time, or a quantity proportional to it
  std::int64_t batch = 0;  ///< the global batch size of the last step; 0: not logged
};

struct StepStatistics {
  double median = 0, p10 = 0, p90 = 0;
  std::int64_t steps = 0;
  /// Whether the statistics include pauses, such as checkpoint saves. They do only if every usable
  /// report included a pause.
  bool has_pauses = false;
};

class StepSeries {
 public:
  /// Returns whether the logged step time `report` shows that the run has restarted. That is the
  /// case if it is for an earlier step and differs from the time recorded for that step. If the
  /// times match, it is a duplicate from another rank, whose output may be delayed by any number of
  /// lines.
  bool restarts_at(const LoggedStep& report) const;
  /// Adds a report, unless it repeats an earlier step. A series keeps at most 2^18 reports, evenly
  /// spaced over the run.
  void add(const LoggedStep& report);
  /// Records that the time in the next report includes a pause in training, such as a checkpoint
  /// save.
  void note_pause() { has_pause_ = true; }

  bool empty() const { return recent_.empty(); }
  /// Returns the latest report. The series must not be empty.
  const LoggedStep& last() const { return recent_.back(); }

  /// Returns the statistics of the logged step times (reports), or nullopt if none is usable. Skips
  /// reports that state a global batch size other than `batch`. Also skips the warm-up: the first
  /// `unusable` reports, and any further reports from the first ten steps, up to half of all
  /// reports.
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
  /// The sampling stride: `intervals_` keeps one of every `stride_` logged step times.
  std::int64_t stride_ = 1;
  bool has_pause_ = false;
};

}  // namespace stepcast
