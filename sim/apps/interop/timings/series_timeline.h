// Divides a series into training, warm-up and pauses, and turns one of its fields into the time of
// each interval between two reports.
#pragma once

#include <set>

#include "sim/apps/interop/timings/record_series.h"

namespace stepcast {

struct StepStatistics {
  double median = 0, p10 = 0, p90 = 0, mean = 0;
  std::int64_t steps = 0;
  /// Whether the statistics include pauses, such as checkpoint saves. They do only if every usable
  /// interval has one.
  bool has_pauses = false;
};

/// What is known about a log beyond its records, usually from the reader of its framework.
struct LogHints {
  /// The program is known to time whole optimizer steps, so its timer wins against time stamps.
  bool has_step_timer = false;
  /// The first step has a line of its own, and is also part of the next line's mean.
  bool repeats_first_step = false;
  /// The program's progress bar counts optimizer steps, up to `total_steps` if that is not 0.
  bool has_step_bar = false;
  std::int64_t total_steps = 0;
  /// Another source has the mean of the whole run, which is better than a throughput or one report.
  bool has_run_mean = false;
  /// The optimizer steps between two lines that have no counter; 0: unknown.
  double steps_per_line = 0;
  std::set<double> logged_totals = {};  ///< LoggedTimes::total_steps
};

/// A value for each row of a series; NaN: none.
using RowValues = std::vector<double>;

/// A field that is a time stamp or a time since the start.
struct LogClock {
  std::size_t column = 0;
  double scale = 1;  ///< the factor to seconds
};

class SeriesTimeline {
 public:
  /// Keeps references to `series` and `job`. `steps_per_count` is the number of optimizer steps by
  /// which the run advances when its counter advances by one.
  SeriesTimeline(const RecordSeries& series, const TimedJob& job, const LogHints& hints,
                 double steps_per_count = 1);

  const RecordSeries& series() const { return series_; }
  const TimedJob& job() const { return job_; }
  /// Returns whether the log is so short that its first report counts, too.
  bool is_excerpt() const { return kinds_.front() == StepInterval::Kind::kTraining; }
  /// Returns the usual number of optimizer steps between two reports.
  double steps_per_report() const { return stride_ * steps_per_count_; }
  /// Returns the median of a field, or of its increase per optimizer step; 0 if there is none.
  double median_value(std::size_t column) const;
  double median_increase(std::size_t column) const;
  /// Returns whether a field grows with the counter, as a time since the start does.
  bool is_cumulative(std::size_t column) const;
  /// Returns whether a field is the time that remains until the end of the counter.
  bool is_countdown(std::size_t column) const;
  /// Returns whether the step times by a bar's speed sum to its elapsed time in every minute. They
  /// do not if the speed has another smoothing than tqdm's default, such as Lightning's plain mean.
  bool bar_follows_clock() const;
  /// Returns whether the number of steps between two reports is known.
  bool counts_steps() const { return counts_steps_; }

  /// Returns the seconds per optimizer step by a field in one of the possible_units(). A merged row
  /// has the time of its last report, or with `as_means` the mean of all.
  RowValues step_times(std::size_t column, const MeasuredUnit& unit, bool as_means = false) const;
  /// Summarizes the values of the last run's training intervals. Returns nothing if there are none.
  std::optional<StepStatistics> statistics(const RowValues& values, bool with_zeros = false) const;
  /// Returns the intervals of all runs by a field. `clock` gives the time that the field omits.
  std::vector<StepInterval> intervals(std::size_t column, const MeasuredUnit& unit,
                                      std::optional<LogClock> clock) const;

 private:
  void mark_warm_up(std::size_t begin, std::size_t end, const LogHints& hints);
  double tick_of(LogClock clock) const {
    return series_.columns[clock.column].resolution * clock.scale;
  }
  RowValues raw_clock_times(LogClock clock) const;
  RowValues clock_times(LogClock clock) const;
  RowValues bar_times() const;

  const RecordSeries& series_;
  const TimedJob& job_;
  double steps_per_count_, stride_ = 1;
  bool counts_steps_;
  RowValues steps_;
  std::vector<StepInterval::Kind> kinds_;
  std::size_t first_ = 0;  ///< the first row of the last run
};

}  // namespace stepcast
