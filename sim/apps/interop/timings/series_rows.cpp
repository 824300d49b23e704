#include "sim/apps/interop/timings/series_rows.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <utility>

#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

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

}  // namespace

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

}  // namespace stepcast
