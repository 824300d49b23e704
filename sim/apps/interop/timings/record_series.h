// Collects the records of one shape, such as all lines that one print statement wrote, as a table.
// It drops the copies of other ranks, detects epochs and restarts, and bounds its memory.
#pragma once

#include <cmath>
#include <memory>

#include "sim/apps/interop/timings/log_fields.h"

namespace stepcast {

struct SeriesColumn {
  FieldMeaning meaning = {};
  double resolution = 0;        ///< the finest resolution of its values
  double utc_offset = 0;        ///< the LogField::utc_offset of its last value
  bool may_be_minutes = false;  ///< whether LogField::may_be_minutes holds for all values
  UncertainDate date = {};      ///< the last LogField::date
  std::int32_t days = 0;        ///< the days from the first date to `date`

  /// Returns whether `value` is a measurement. A speed of 0 is a placeholder, unlike a wait of 0.
  bool is_measured(double value) const {
    return meaning.role == FieldRole::kDataWait ? value >= 0 : value > 0;
  }
};

/// One report, or several consecutive ones that were merged.
struct SeriesRow {
  /// A field's value in the last report, and its mean over all of them (harmonic for a rate).
  struct Cell {
    double value = NAN, mean = NAN;
  };

  double epoch = 0, count = 0;
  double position =
      0;  ///< the counter, plus the counts of earlier epochs if it starts over in each
  double reports = 1;
  std::vector<Cell> cells = {};
  std::uint64_t shape = 0;  ///< a hash of the names that show whether its line is intact
  StepInterval::Kind pause = StepInterval::Kind::kTraining;  ///< what preceded the report
  bool begins_run = false, begins_epoch = false;

  /// Returns NaN if the report lacks the field.
  double value(std::size_t column) const {
    return column < cells.size() ? cells[column].value : NAN;
  }
};

/// The place of a record in its run.
struct RecordPlace {
  std::optional<std::size_t> counter = {};  ///< the index of the field that counts the steps
  double epoch = 0;
  std::uint64_t shape = 0;
};

/// The columns with which the series of a tqdm bar begins.
enum BarColumn : std::uint8_t { kBarCounter, kBarElapsed, kBarSpeed };

struct RecordSeries {
  std::vector<SeriesColumn> columns = {};
  std::vector<SeriesRow> rows = {};
  std::optional<std::size_t> counter = {};  ///< Without this column, `count` numbers the reports.
  double total = 0;                         ///< the end of the counter; 0: not logged
  bool is_bar = false, is_evaluation = false;
  bool shows_training = false;     ///< A loss or a label shows that the records are of training.
  bool is_of_earlier_run = false;  ///< The program has started again since the last record.
  std::string run = {};            ///< the LogRecord::run of its records
  std::int64_t first_line = 0;     ///< the line of the first record; 0 in a binary file
  SeriesRow example = {};          ///< a record that reports quote
  std::int64_t example_line = 0;
  /// The number of dropped records that repeat a step with another time, and the line of the last.
  double differing_copies = 0;
  std::int64_t differing_line = 0;
  /// The counter of the last record, and the number of rising records up to it that repeat earlier
  /// steps. They are of a restart at the same pace or of another rank, and must reach the end too.
  double latest_count = 0;
  std::int64_t rows_behind = 0;
  /// The longest earlier run, if the counter started over without a framework's start-up lines.
  std::shared_ptr<const RecordSeries> earlier_run = {};

  std::optional<std::size_t> column_of(FieldRole role) const;
  /// Returns whether the name of a field says that it is the time or the rate of steps.
  bool has_step_timer() const;
  /// Returns a score that is highest for the series that most surely times the training steps.
  int merit() const;
  /// Returns how far the counter advances.
  double length() const { return rows.back().position - rows.front().position; }
};

class SeriesBuilder {
 public:
  void add(const LogRecord& record, const RecordPlace& place);
  /// Notes that the time until the next record includes `pause`.
  void note_pause(StepInterval::Kind pause) { pause_ = std::max(pause_, pause); }
  RecordSeries& series() { return series_; }
  /// Returns the series without damaged lines, and with one row for each value of the counter.
  RecordSeries finish() &&;

 private:
  SeriesRow row_of(const LogRecord& record, const RecordPlace& place);
  void add_repeated(SeriesRow row, std::int64_t line);
  void add_earlier(SeriesRow row, bool has_other_total);
  void add_descending(const SeriesRow& row);
  void append(SeriesRow row);
  void remember_run();

  RecordSeries series_;
  std::size_t run_begin_ = 0;  ///< the first row of the latest run
  /// The latest consecutive rows that went back in the counter without being copies.
  std::vector<SeriesRow> suspects_;
  /// The rows after the first, as long as the input seems to list the newest step first.
  std::vector<SeriesRow> descending_;
  StepInterval::Kind pause_ = StepInterval::Kind::kTraining,
                     mentioned_ = StepInterval::Kind::kTraining;
};

}  // namespace stepcast
