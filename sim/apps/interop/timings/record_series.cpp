#include "sim/apps/interop/timings/record_series.h"

#include <algorithm>
#include <utility>

#include "sim/apps/interop/timings/log_clocks.h"
#include "sim/apps/interop/timings/series_rows.h"

namespace stepcast {
namespace {

using Kind = StepInterval::Kind;

std::pair<double, double> place_of_row(const SeriesRow& row) { return {row.epoch, row.count}; }

}  // namespace

std::optional<std::size_t> RecordSeries::column_of(FieldRole role) const {
  for (std::size_t i = 0; i < columns.size(); ++i)
    if (columns[i].meaning.role == role) return i;
  return std::nullopt;
}

bool RecordSeries::has_step_timer() const {
  return std::ranges::any_of(columns, [](const SeriesColumn& column) {
    return column.meaning.clarity == FieldMeaning::Clarity::kPerStep;
  });
}

int RecordSeries::merit() const {
  const bool times_steps = has_step_timer() && !is_bar;
  bool has_time = false, has_speed = false;
  for (const SeriesColumn& column : columns) {
    const FieldMeaning& meaning = column.meaning;
    const bool is_speed =
        meaning.role == FieldRole::kSpeed && meaning.clarity != FieldMeaning::Clarity::kDoubtful;
    has_speed |= is_speed;
    has_time |= meaning.role == FieldRole::kTimeStamp || (is_speed && meaning.unit.times_steps());
  }
  const FieldRole counts = counter ? columns[*counter].meaning.role : FieldRole::kOther;
  int merit = 0;
  for (const bool criterion : {!is_of_earlier_run, !is_evaluation, rows.size() > 2,
                               shows_training || times_steps, has_time, counter.has_value(),
                               times_steps, has_speed, counts >= FieldRole::kIterationCounter})
    merit = 2 * merit + (criterion ? 1 : 0);
  return merit;
}

SeriesRow SeriesBuilder::row_of(const LogRecord& record, const RecordPlace& place) {
  constexpr std::size_t kMaxColumns = 64, kMaxOtherColumns = 32;
  std::vector<SeriesColumn>& columns = series_.columns;
  SeriesRow row{.epoch = place.epoch,
                .cells = std::vector<SeriesRow::Cell>(columns.size()),
                .shape = place.shape};
  std::uint64_t filled = 0;
  for (std::size_t i = 0; i < record.fields.size(); ++i) {
    const LogField& field = record.fields[i];
    const FieldMeaning& meaning = *field.meaning;
    // A number without a name may be the missing counter, or a clock at the start of the line.
    if (meaning.key.empty() && place.counter && i != place.counter &&
        (i > 0 || record.fields[*place.counter].meaning->key.empty()))
      continue;
    const auto fits = [&](const FieldMeaning& column) {
      return column.id == meaning.id && (column.unit.measure == meaning.unit.measure ||
                                         (column.clarity == FieldMeaning::Clarity::kPerStep &&
                                          column.clarity == meaning.clarity));
    };
    std::size_t c = 0;
    while (c < columns.size() && (!fits(columns[c].meaning) || (filled >> c & 1) != 0)) ++c;
    if (c == columns.size()) {
      if (c >= (meaning.role <= FieldRole::kLoss ? kMaxOtherColumns : kMaxColumns)) continue;
      columns.push_back({.meaning = meaning.as_found_in(record.text),
                         .resolution = field.resolution,
                         .may_be_minutes = true});
      row.cells.emplace_back();
    }
    // A program may print a field in changing units, such as "980ms", "1.2s" and "0.8it/s".
    const double scale = columns[c].meaning.unit.scale;
    const double factor = scale > 0 && meaning.unit.scale > 0 ? meaning.unit.scale / scale : 1;
    const bool is_inverse = columns[c].meaning.unit.measure != meaning.unit.measure;
    double value =
        is_inverse ? 1 / (field.value * meaning.unit.scale * scale) : factor * field.value;
    if (field.date != UncertainDate{}) {
      columns[c].days += days_between(std::exchange(columns[c].date, field.date), field.date);
      value += 86400.0 * columns[c].days;
    }
    if (std::isfinite(value)) row.cells[c] = {value, value};
    if (!is_inverse)
      columns[c].resolution = std::min(columns[c].resolution, factor * field.resolution);
    columns[c].utc_offset = field.utc_offset;
    columns[c].may_be_minutes &= field.may_be_minutes;
    filled |= std::uint64_t{1} << c;
    if (i == place.counter) series_.counter = c;
  }
  row.position = row.count = place.counter          ? record.fields[*place.counter].value
                             : series_.rows.empty() ? 1
                                                    : series_.rows.back().count + 1;
  return row;
}

void SeriesBuilder::add(const LogRecord& record, const RecordPlace& place) {
  SeriesRow row = row_of(record, place);
  series_.is_bar = record.is_bar;
  const bool is_behind = !series_.rows.empty() && row.count < series_.rows.back().count;
  series_.rows_behind =
      is_behind && row.count >= series_.latest_count ? series_.rows_behind + 1 : 0;
  series_.latest_count = row.count;
  series_.shows_training |= record.has_loss;
  const double total = place.counter ? record.fields[*place.counter].total : 0;
  const auto take_example = [&](const SeriesRow& example) {
    series_.example = example;
    series_.example_line = record.line;
  };
  // The example follows the slow first step, which a bar's speed shows for longer.
  if (series_.rows.size() - run_begin_ < (record.is_bar ? 30U : 3U)) take_example(row);
  if (series_.rows.empty() || std::exchange(series_.is_of_earlier_run, false)) {
    row.begins_run = true;
    series_.earlier_run = {};
    append(std::move(row));
  } else if (const SeriesRow& last = series_.rows.back(); place_of_row(row) < place_of_row(last)) {
    const auto before = place_of_row(last);
    add_earlier(std::move(row), total != series_.total);
    if (place_of_row(series_.rows.back()) == before) return;
    take_example(series_.rows.back());
  } else {
    // A log may have one report per epoch, but a bar is also redrawn after other output.
    const bool may_repeat = series_.is_bar ? row.count == series_.total : series_.total > 0;
    // Reports may be several epochs apart, so a counter that has started over once always does.
    const bool numbers_epochs = !series_.is_bar && series_.total > 0 && row.epoch > last.epoch &&
                                series_.column_of(FieldRole::kEpoch);
    row.begins_epoch = row.epoch > last.epoch &&
                       (row.count < last.count || (row.count == last.count && may_repeat) ||
                        (numbers_epochs && last.position > last.count));
    row.position += last.position - last.count;
    if (row.begins_epoch)
      row.position +=
          std::max(series_.total, last.count) * (numbers_epochs ? row.epoch - last.epoch : 1);
    suspects_.clear();
    if (row.position == last.position)
      add_repeated(std::move(row), record.line);
    else
      append(std::move(row));
  }
  series_.total = total;
  // A word that every record has, such as the name of the latest validation loss, is no pause.
  if (std::exchange(mentioned_, record.mentions) != record.mentions && series_.rows.size() > 1)
    note_pause(record.mentions);
}

/// Adds a row with the counter of the last one. It is either a further microbatch or a copy.
void SeriesBuilder::add_repeated(SeriesRow row, std::int64_t line) {
  SeriesRow& last = series_.rows.back();
  for (const FieldRole role :
       {FieldRole::kBatchCounter, FieldRole::kIterationCounter, FieldRole::kStepCounter})
    if (const auto c = series_.column_of(role);
        c && !series_.is_bar && row.value(*c) > last.value(*c))
      return append(std::move(row));
  if (const auto c = series_.column_of(FieldRole::kSpeed);
      c && !series_.is_bar &&
      series_.columns[*c].meaning.clarity != FieldMeaning::Clarity::kDoubtful &&
      std::abs(row.value(*c) - last.value(*c)) >
          0.15 * last.value(*c) + series_.columns[*c].resolution) {
    ++series_.differing_copies;
    series_.differing_line = line;
  }
  last.cells.resize(row.cells.size());
  for (std::size_t c = 0; c < row.cells.size(); ++c)
    if (std::isnan(last.value(c))) last.cells[c] = row.cells[c];
}

/// Adds a row whose counter went back. It is the delayed copy of another rank if it has the time
/// that is stored for its step, since ranks synchronize in every step. Several other rows in
/// sequence show a restart.
void SeriesBuilder::add_earlier(SeriesRow row, bool has_other_total) {
  constexpr std::size_t kRowsOfRestart = 3;
  constexpr double kRankTolerance = 0.05;
  if (series_.rows.size() == 1 &&
      row.count < (descending_.empty() ? series_.rows : descending_).back().count)
    add_descending(row);
  const std::span<const SeriesRow> run = std::span(series_.rows).subspan(run_begin_);
  const SeriesRow& same =
      *std::ranges::lower_bound(run.first(run.size() - 1), place_of_row(row), {}, place_of_row);
  const auto stamp = series_.column_of(FieldRole::kTimeStamp),
             speed = series_.column_of(FieldRole::kSpeed);
  const bool is_new =
      has_other_total || place_of_row(row) < place_of_row(run.front()) ||
      (stamp && row.value(*stamp) > run.back().value(*stamp) + 1) ||
      (speed && std::abs(row.value(*speed) - same.value(*speed)) >
                    kRankTolerance * same.value(*speed) + series_.columns[*speed].resolution);
  if (!is_new) return suspects_.clear();
  if (!suspects_.empty() && place_of_row(row) == place_of_row(suspects_.back())) return;
  if (!suspects_.empty() &&
      (row.epoch != suspects_.back().epoch || row.count < suspects_.back().count))
    suspects_.clear();
  row.position +=
      suspects_.empty() ? same.position - same.count : suspects_[0].position - suspects_[0].count;
  suspects_.push_back(std::move(row));
  if (suspects_.size() < kRowsOfRestart) return;
  suspects_.front().begins_run = true;
  // A run that loses nine tenths of its steps has started over.
  if (suspects_.front().position <= series_.rows.front().position + series_.length() / 10)
    remember_run();
  for (SeriesRow& suspect : std::exchange(suspects_, {})) append(std::move(suspect));
}

void SeriesBuilder::add_descending(const SeriesRow& row) {
  constexpr std::size_t kMaxRows = 8192;
  descending_.push_back(row);
  if (descending_.size() < kMaxRows) return;
  RecordSeries ascending{.columns = series_.columns,
                         .rows = {descending_.rbegin(), descending_.rend()}};
  merge_rows(ascending);
  descending_.assign(ascending.rows.rbegin(), ascending.rows.rend());
}

/// Sets the rows so far aside, and keeps them if they are the longest run.
void SeriesBuilder::remember_run() {
  if (!series_.earlier_run || series_.length() >= series_.earlier_run->length()) {
    series_.earlier_run = {};
    series_.earlier_run = std::make_shared<const RecordSeries>(SeriesBuilder(*this).finish());
  }
  series_.rows.clear();
}

void SeriesBuilder::append(SeriesRow row) {
  constexpr std::size_t kMaxCells = std::size_t{1} << 18, kCellsOfEmptyRow = 8;
  std::vector<SeriesRow>& rows = series_.rows;
  // A run that starts from the beginning does not continue the earlier ones.
  if (row.begins_run && !rows.empty() && row.position <= rows.front().position) rows.clear();
  if (row.begins_run) run_begin_ = rows.size();
  row.pause = std::exchange(pause_, Kind::kTraining);
  rows.push_back(std::move(row));
  if (rows.size() * (series_.columns.size() + kCellsOfEmptyRow) < kMaxCells) return;
  merge_rows(series_);
  run_begin_ = rows.size() - 1;
  while (!rows[run_begin_].begins_run) --run_begin_;
}

RecordSeries SeriesBuilder::finish() && {
  if (std::vector<SeriesRow>& rows = series_.rows; rows.size() == 1 && descending_.size() > 1) {
    rows.insert(rows.begin(), descending_.rbegin(), descending_.rend());
    std::swap(rows.front().begins_run, rows.back().begins_run);
  }
  remove_damaged_rows(series_.rows);
  discard_parts_of_step(series_);
  add_sum_of_phases(series_);
  // The rows of a step's microbatches are averaged into the row that ends the step.
  std::vector<SeriesRow> steps;
  const SeriesRow* microbatches = nullptr;
  for (SeriesRow& row : series_.rows) {
    if (microbatches != nullptr && !row.begins_run) {
      absorb_row(row, *microbatches, series_.columns);
      row.pause = std::max(row.pause, microbatches->pause);
      for (std::size_t c = 0; c < row.cells.size(); ++c)
        if (series_.columns[c].meaning.clarity == FieldMeaning::Clarity::kPerStep)
          row.cells[c].value = row.cells[c].mean;
    }
    microbatches = !row.begins_run && row.position <= steps.back().position ? &row : nullptr;
    if (microbatches == nullptr) steps.push_back(std::move(row));
  }
  series_.rows = std::move(steps);
  return std::move(series_);
}

}  // namespace stepcast
