#include "sim/apps/interop/timings/record_series.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <utility>

#include "sim/apps/interop/timings/log_clocks.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

// Merges, removes and completes the rows of a series.

using Kind = StepInterval::Kind;

/// Returns for each row the largest factor by which a time or a rate differs from the row before.
/// The start of a run and a logged pause count as large factors.
std::vector<double> row_contrasts(const RecordSeries& series) {
  const std::vector<SeriesRow>& rows = series.rows;
  std::vector<double> contrasts(rows.size(), 1);
  for (std::size_t c = 0; c < series.columns.size(); ++c) {
    const SeriesColumn& column = series.columns[c];
    if (column.meaning.role != FieldRole::kSpeed && column.meaning.role != FieldRole::kTimeStamp)
      continue;
    std::size_t rises = 0, falls = 0;
    for (std::size_t i = 1; i < rows.size(); ++i) {
      rises += rows[i].value(c) > rows[i - 1].value(c) ? 1 : 0;
      falls += rows[i].value(c) < rows[i - 1].value(c) ? 1 : 0;
    }
    const bool is_clock = rises > 10 * (falls + 1);
    const bool is_time = is_clock || column.meaning.unit.measure == MeasuredUnit::Measure::kTime;
    double before = NAN;
    for (std::size_t i = 1; i < rows.size(); ++i) {
      // Adding the resolution keeps the tick of a coarse clock from looking like a stall.
      const double now = 4 * column.resolution +
                         (is_clock ? (rows[i].value(c) - rows[i - 1].value(c)) / rows[i].reports
                                   : rows[i].value(c));
      if (now > 0 && before > 0)
        contrasts[i] = std::max(contrasts[i], is_time ? now / before : before / now);
      before = now;
    }
  }
  for (std::size_t i = 0; i < rows.size(); ++i) {
    if (rows[i].reports > 1)
      contrasts[i] = 1;
    else if (rows[i].pause != Kind::kTraining || rows[i].begins_epoch)
      contrasts[i] *= 2;
    if (rows[i].begins_run) contrasts[i] = INFINITY;
  }
  return contrasts;
}

/// Returns whether the timer in `column` is shorter than the backward pass, so that its "step" may
/// be the optimizer's.
bool may_time_optimizer(const RecordSeries& series, std::size_t column) {
  const SeriesRow& row = series.rows[series.rows.size() / 2];
  const FieldMeaning& timer = series.columns[column].meaning;
  const auto is_sum = [&](std::size_t c) {
    return has_listed_word(name_words(series.columns[c].meaning.name), "total cum* sum") ||
           row.value(c) > 2 * series.rows.front().value(c);
  };
  for (std::size_t c = 0; c < series.columns.size(); ++c)
    if (const FieldMeaning& other = series.columns[c].meaning;
        other.unit.measure == timer.unit.measure && other.unit.scale == timer.unit.scale &&
        row.value(c) > row.value(column) && !is_sum(c) &&
        has_listed_word(name_words(other.name), "backward bwd"))
      return timer.clarity == FieldMeaning::Clarity::kPerStep;
  return false;
}

/// Returns whether `column` is a statistic of another column, as "avg_fwd_time" is of "fwd_time".
bool summarizes_other_column(const RecordSeries& series, std::size_t column) {
  std::vector<std::string> words = name_words(series.columns[column].meaning.name);
  const auto is_statistic = [](const std::string& word) {
    return is_listed(word, "avg average mean running smoothed ema median total cum* sum min max");
  };
  return std::erase_if(words, is_statistic) > 0 &&
         std::ranges::any_of(series.columns, [&](const SeriesColumn& other) {
           return name_words(other.meaning.name) == words;
         });
}

/// Extends `row` back over `earlier`, the row before it.
void absorb_row(SeriesRow& row, const SeriesRow& earlier,
                const std::vector<SeriesColumn>& columns) {
  const double share = earlier.reports / (earlier.reports + row.reports);
  for (std::size_t i = 0; i < std::min(row.cells.size(), earlier.cells.size()); ++i) {
    double& mean = row.cells[i].mean;
    const double other = earlier.cells[i].mean;
    const MeasuredUnit& unit = columns[i].meaning.unit;
    if (!columns[i].is_measured(other) || !columns[i].is_measured(mean)) continue;
    mean = unit.is_speed() && unit.measure != MeasuredUnit::Measure::kTime
               ? 1 / (share / other + (1 - share) / mean)
               : share * other + (1 - share) * mean;
  }
  row.reports += earlier.reports;
  row.begins_run |= earlier.begins_run;
  row.begins_epoch |= earlier.begins_epoch;
}

/// Merges neighbors until at most about half of the rows are left. The warm-up, the latest rows and
/// the most conspicuous stalls stay separate.
void merge_rows(RecordSeries& series) {
  constexpr std::size_t kKeptAtEnds = 32;
  constexpr double kStallContrast = 1.3;
  std::vector<SeriesRow>& rows = series.rows;
  const std::vector<double> contrasts = row_contrasts(series);
  std::vector<std::size_t> order(rows.size());
  std::iota(order.begin(), order.end(), 0);
  const auto last = order.begin() + std::ssize(order) / 8;
  std::nth_element(order.begin(), last, order.end(), [&](std::size_t a, std::size_t b) {
    return std::pair(contrasts[a], a) > std::pair(contrasts[b], b);
  });
  std::vector<bool> is_kept(rows.size());
  for (auto at = order.begin(); at != last; ++at) is_kept[*at] = contrasts[*at] > kStallContrast;
  double reports = 0;
  for (const SeriesRow& row : rows) reports += row.reports;
  const double most_reports = 8 * reports / static_cast<double>(rows.size());
  std::vector<SeriesRow> merged;
  merged.reserve(rows.size());
  for (std::size_t i = 0; i < rows.size(); ++i) {
    if (i > kKeptAtEnds && i + kKeptAtEnds < rows.size() && !is_kept[i] && !is_kept[i - 1] &&
        merged.back().reports + rows[i].reports <= most_reports) {
      absorb_row(rows[i], merged.back(), series.columns);
      if (rows[i].pause != merged.back().pause) rows[i].pause = Kind::kTraining;
      merged.pop_back();
    }
    merged.push_back(std::move(rows[i]));
  }
  rows = std::move(merged);
}

/// Removes the rows whose names are unlike those of nearly all others. Such a line was cut off or
/// interrupted, perhaps within a number.
void remove_damaged_rows(std::vector<SeriesRow>& rows) {
  std::map<std::uint64_t, std::size_t> counts;
  std::size_t most = 0;
  for (const SeriesRow& row : rows) most = std::max(most, ++counts[row.shape]);
  if (2 * most < rows.size()) return;
  std::vector<SeriesRow> intact;
  for (std::size_t i = 0; i < rows.size(); ++i) {
    const std::size_t count = counts[rows[i].shape];
    if (count > 2 || count == most || rows[i].begins_run || rows[i].begins_epoch ||
        rows[i].reports > 1)
      intact.push_back(std::move(rows[i]));
    else if (i + 1 < rows.size())
      rows[i + 1].pause = std::max(rows[i + 1].pause, rows[i].pause);
  }
  rows = std::move(intact);
}

/// Adds a column for the sum of the phases of a step, if the records may time only those.
void add_sum_of_phases(RecordSeries& series) {
  if (!series.counter) return;
  std::vector<std::size_t> phases;
  std::optional<std::size_t> rival;
  bool has_backward = false;
  for (std::size_t c = 0; c < series.columns.size(); ++c) {
    const FieldMeaning& meaning = series.columns[c].meaning;
    if (meaning.unit.measure != MeasuredUnit::Measure::kTime) continue;
    if (meaning.role == FieldRole::kSpeed && meaning.clarity != FieldMeaning::Clarity::kDoubtful) {
      if (!may_time_optimizer(series, c)) return;
      rival = c;
    }
    if (c != rival && (meaning.is_of_evaluation || summarizes_other_column(series, c))) continue;
    const std::vector<std::string> words = name_words(meaning.name);
    const bool is_backward = has_listed_word(words, "backward bwd bw comput* model net");
    has_backward |= is_backward;
    if (is_backward || c == rival || meaning.role == FieldRole::kDataWait ||
        has_listed_word(words, "forward fwd fw opt optim*"))
      phases.push_back(c);
  }
  if (!has_backward || phases.size() < 2) return;
  SeriesColumn sum{
      .meaning = {.role = FieldRole::kSpeed, .unit = series.columns[phases[0]].meaning.unit}};
  // The sum ranks equally with such a timer, so a clock or the user must choose.
  if (rival) sum = series.columns[*rival];
  sum.meaning.name.clear();
  sum.meaning.shown.clear();
  for (SeriesRow& row : series.rows) {
    row.cells.resize(series.columns.size());
    row.cells.push_back({0, 0});
  }
  for (const std::size_t c : phases) {
    FieldMeaning& phase = series.columns[c].meaning;
    const double scale = sum.meaning.unit.scale;
    const double factor = scale > 0 && phase.unit.scale > 0 ? phase.unit.scale / scale : 1;
    for (SeriesRow& row : series.rows) {
      row.cells.back().value += factor * row.cells[c].value;
      row.cells.back().mean += factor * row.cells[c].mean;
    }
    sum.meaning.name += (c == phases[0] ? "" : "+") + phase.name;
    sum.meaning.shown += (c == phases[0] ? "" : "+") + phase.shown;
    if (phase.role == FieldRole::kSpeed && c != rival) phase.role = FieldRole::kOther;
  }
  sum.meaning.key = name_key(sum.meaning.name);
  series.columns.push_back(std::move(sum));
}

/// Takes the role of a speed from timers such as "d_step_time" and "g_step_time", if a time with a
/// plain name is their sum.
void discard_parts_of_step(RecordSeries& series) {
  const SeriesRow& row = series.rows[series.rows.size() / 2];
  std::vector<FieldMeaning*> parts;
  std::vector<double> wholes;
  double sum = 0;
  for (std::size_t c = 0; c < series.columns.size(); ++c) {
    FieldMeaning& meaning = series.columns[c].meaning;
    if (meaning.role != FieldRole::kSpeed || meaning.unit.measure != MeasuredUnit::Measure::kTime)
      continue;
    if (meaning.has_plain_name) {
      wholes.push_back(row.value(c));
    } else if (meaning.clarity == FieldMeaning::Clarity::kPerStep) {
      parts.push_back(&meaning);
      sum += row.value(c);
    }
  }
  const auto is_sum = [&](double whole) { return std::abs(whole - sum) < 0.2 * whole; };
  if (parts.size() > 1 && std::ranges::any_of(wholes, is_sum))
    for (FieldMeaning* part : parts) part->role = FieldRole::kOther;
}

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
