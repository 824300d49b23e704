#include "sim/apps/interop/timings/line_spacing.h"

#include "sim/apps/interop/timings/counter_reading.h"
#include "sim/apps/interop/timings/witnesses.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

/// Returns 0 unless the epoch changes twice. Only the lines in between cover whole epochs.
double epochs_per_line(const RecordSeries& series) {
  const auto epoch = series.column_of(FieldRole::kEpoch);
  if (!epoch) return 0;
  const SeriesRow *first = nullptr, *last = nullptr;
  for (std::size_t i = 1; i < series.rows.size(); ++i) {
    const double change = series.rows[i].value(*epoch) - series.rows[i - 1].value(*epoch);
    if (change < 0) first = last = nullptr;
    if (change > 0) last = &series.rows[i];
    if (first == nullptr) first = last;
  }
  return first == last
             ? 0
             : (last->value(*epoch) - first->value(*epoch)) / (last->count - first->count);
}

double counter_stride(const RecordSeries& series, const TimedJob& job) {
  return SeriesTimeline(series, job, {}).steps_per_report();
}

/// Returns the optimizer steps of an epoch by the log's start-up lines or by a counter's end, or 0.
double logged_epoch_steps(const LoggedTimes& log, const TimedJob& job) {
  const bool has_samples = log.samples_per_epoch > 0 && job.samples > 0;
  // With gradient accumulation, the announced steps may be microbatches.
  if (log.steps_per_epoch > 0 && !(has_samples && job.microbatches > 1)) return log.steps_per_epoch;
  if (has_samples) return std::ceil(log.samples_per_epoch / job.samples);
  for (const RecordSeries& series : log.series)
    if (const SeriesRow& last = series.rows.back();
        series.shows_training && series.total > 0 && last.position > last.count) {
      const bool counts_samples =
          job.samples > 1 && std::fmod(counter_stride(series, job), job.samples) == 0;
      return std::ceil(series.total / (counts_samples ? job.samples : job.microbatches));
    }
  return 0;
}

/// Returns the amount by which an integer field rises from nearly every line to the next, or 0.
double steady_increase(const SeriesTimeline& timeline, std::size_t column) {
  const RecordSeries& series = timeline.series();
  if (series.columns[column].resolution != 1 ||
      series.columns[column].meaning.role != FieldRole::kOther)
    return 0;
  const double increase = timeline.median_increase(column);
  std::size_t steady = 0;
  for (std::size_t i = 1; i < series.rows.size(); ++i)
    if (series.rows[i].value(column) - series.rows[i - 1].value(column) ==
        increase * series.rows[i].reports)
      ++steady;
  return 4 * steady > 3 * series.rows.size() ? increase : 0;
}

double reports_in(const RecordSeries& series) {
  double reports = 0;
  for (const SeriesRow& row : series.rows) reports += row.reports;
  return reports;
}

LineSpacing inferred_spacing(double steps, const std::string& reason) {
  return {steps, warning_note("steps_inferred",
                              "the timed lines have no step counter, and are taken to be " +
                                  number_text(steps, 6) + " steps apart " + reason +
                                  "; to correct that, add --measured-as Nsteps/line")};
}

}  // namespace

LineSpacing line_spacing(const RecordSeries& series, const LoggedTimes& log, const TimedJob& job,
                         std::span<const StatedReading> stated) {
  constexpr double kFewestLines = 10;
  if (series.counter || series.rows.size() < 2) return {};
  const double epochs = epochs_per_line(series), lines = reports_in(series);
  for (const StatedReading& reading : stated) {
    if (reading.steps_per_line > 0) return {reading.steps_per_line};
    if (reading.steps_per_epoch > 0) return {reading.steps_per_epoch * epochs};
  }
  if (const double steps = epochs > 0 ? epochs * logged_epoch_steps(log, job) : 0; steps > 0)
    return inferred_spacing(steps,
                            "by the logged size of an epoch, whose time may include an evaluation");
  if (lines < kFewestLines) return {};
  for (const RecordSeries& other : log.series)
    if (other.counter && other.shows_training &&
        std::abs(reports_in(other) - lines) <= 1 + 0.02 * lines)
      return inferred_spacing(counter_stride(other, job),
                              "like the equally many lines with " + counter_name(other));
  if (!series.shows_training) return {};
  const SeriesTimeline timeline(series, job, {});
  for (std::size_t c = 0; c < series.columns.size() && epochs < 1; ++c)
    if (const double increase = steady_increase(timeline, c); increase > 0) {
      const std::string& name = series.columns[c].meaning.shown;
      return inferred_spacing(
          increase,
          "by the increase of " + (name.empty() ? "a number without a name" : quoted_field(name)));
    }
  if (const auto stamp = series.column_of(FieldRole::kTimeStamp);
      stamp && job.microbatches > 1 && timeline.median_increase(*stamp) < job.least_seconds)
    return inferred_spacing(1 / job.microbatches,
                            "(one microbatch), since whole steps would exceed the peak FLOP/s");
  return {};
}

}  // namespace stepcast
