#include "sim/apps/interop/timings/step_reading.h"

#include <algorithm>
#include <set>

#include "sim/apps/interop/timings/counter_reading.h"
#include "sim/apps/interop/timings/series_reading.h"
#include "sim/apps/interop/timings/times_recorder.h"
#include "sim/apps/interop/timings/witnesses.h"
#include "sim/base/messages/note.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

// Finds the number of optimizer steps between two lines that have no step counter.

struct LineSpacing {
  double steps = 0;  ///< 0 if the series has a counter, or if nothing shows the spacing
  std::optional<Note> warning = {};  ///< set if the spacing was inferred rather than stated
};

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

/// A series that may time the training steps, with the hints that apply to it.
struct SeriesCandidate {
  const RecordSeries* series = nullptr;
  LogHints hints = {};
  std::optional<Note> warning = {};
};

bool has_stated_field(const RecordSeries& series, std::span<const StatedReading> stated) {
  for (const StatedReading& reading : stated)
    for (const SeriesColumn& column : series.columns)
      if (column.meaning.is_named(reading.field) && column.meaning.role != FieldRole::kMemory)
        return true;
  return false;
}

/// Returns the candidates in the order of preference.
std::vector<SeriesCandidate> series_candidates(const LoggedTimes& log, const TimedJob& job,
                                               const LogHints& hints,
                                               std::span<const StatedReading> stated) {
  const auto is_stated = [&](const RecordSeries& series) {
    return has_stated_field(series, stated);
  };
  const auto is_step_bar = [&](const RecordSeries& series) {
    return series.is_bar && series.total == static_cast<double>(hints.total_steps);
  };
  const auto is_timed = [](const RecordSeries& series) {
    return !series.is_bar && series.has_step_timer();
  };
  const bool is_any_stated = std::ranges::any_of(log.series, is_stated);
  std::vector<SeriesCandidate> candidates, inferred;
  for (const RecordSeries& series : log.series) {
    if (is_any_stated && !is_stated(series)) continue;
    LogHints own = hints;
    if (series.is_bar && hints.total_steps > 0 && !is_step_bar(series)) {
      if (!series.shows_training || std::ranges::any_of(log.series, is_step_bar)) continue;
      own.has_step_bar = false;
    }
    if (hints.has_step_timer && !is_any_stated && !is_timed(series)) {
      // A program that is built on a framework may print its own lines in place of the framework's.
      if (!series.shows_training || std::ranges::any_of(log.series, is_timed)) continue;
      own = {};
    }
    own.logged_totals = log.total_steps;
    const LineSpacing spacing = line_spacing(series, log, job, stated);
    if (spacing.warning) {
      // An inferred spacing is the last resort.
      candidates.push_back({&series, own});
      if (own.has_run_mean) continue;
    }
    own.steps_per_line = spacing.steps;
    (spacing.warning ? inferred : candidates).push_back({&series, own, spacing.warning});
  }
  candidates.insert(candidates.end(), inferred.begin(), inferred.end());
  return candidates;
}

std::string time_and_place(const StepStatistics& steps, const RunTimes& times) {
  return counted(steps.steps, "step") + " of " + to_text(Seconds(steps.median)) +
         (times.example_line > 0 ? " (line " + std::to_string(times.example_line) + ")" : "");
}

/// Reads the last run of a series, or an earlier one that is far longer, such as the pretraining
/// before a short fine-tuning.
SeriesReading read_main_run(const SeriesCandidate& candidate, const TimedJob& job,
                            std::span<const StatedReading> stated, double seconds_elsewhere = 0) {
  constexpr double kFarLonger = 4, kSamePace = 0.05;  // Both are assumptions.
  const RecordSeries& series = *candidate.series;
  SeriesReading used = read_series(series, job, candidate.hints, stated, seconds_elsewhere);
  if (candidate.warning) used.warnings.push_back(*candidate.warning);
  if (!series.earlier_run) return used;
  SeriesReading other =
      read_series(*series.earlier_run, job, candidate.hints, stated, seconds_elsewhere);
  if (!other.statistics) return used;
  // A counter that restarts in each epoch does not show the length of a run, but its steps do.
  const bool is_far_longer = used.statistics
                                 ? static_cast<double>(other.statistics->steps) >
                                       kFarLonger * static_cast<double>(used.statistics->steps)
                                 : series.earlier_run->length() > kFarLonger * series.length();
  if (!candidate.hints.has_step_timer && is_far_longer) std::swap(used, other);
  if (used.statistics && other.statistics &&
      std::abs(other.statistics->median / used.statistics->median - 1) > kSamePace)
    used.warnings.push_back(warning_note(
        "several_runs",
        "the log has several runs: the one with " + time_and_place(*used.statistics, used.times) +
            " is used, and another has " + time_and_place(*other.statistics, other.times) +
            "; to use that one, copy its lines to a separate file"));
  return used;
}

/// Returns the run that `stated` selects among those of a table, or "" if there are not several.
std::string selected_run(const LoggedTimes& log, const std::string& file,
                         std::span<const StatedReading> stated) {
  std::set<std::string> runs;
  for (const RecordSeries& series : log.series)
    if (!series.run.empty() && series.rows.size() > 1) runs.insert(series.run);
  if (runs.size() < 2) return "";
  for (const StatedReading& reading : stated)
    if (runs.contains(reading.field)) return reading.field;
  Problem problem{.file = file, .message = "the table has several runs; choose one:"};
  for (const std::string& run : runs) {
    problem.message += "\n  --measured-as " + run;
    problem.fields.push_back({"reading_" + std::to_string(problem.fields.size() + 1), run});
  }
  ask_for_reading(std::move(problem), {});
}

}  // namespace

StepReading read_steps(const LoggedTimes& log, const std::string& file, const TimedJob& job,
                       const LogHints& hints, std::span<const StatedReading> stated) {
  // The best reading so far is ambiguous, or exceeds the peak FLOP/s. Later series may resolve
  // both.
  SeriesReading best;
  SeriesCandidate source;
  const std::string run = selected_run(log, file, stated);
  for (const SeriesCandidate& candidate : series_candidates(log, job, hints, stated)) {
    if (!run.empty() && candidate.series->run != run) continue;
    SeriesReading reading = read_main_run(candidate, job, stated);
    if (!reading.statistics && reading.choices.empty()) continue;
    const double seconds =
        reading.statistics ? reading.statistics->median : reading.choices.front().seconds;
    const bool is_possible = seconds >= job.least_seconds;
    if (!best.choices.empty()) {
      if (reading.statistics)
        if (SeriesReading settled = read_main_run(source, job, stated, seconds); settled.statistics)
          return settled;
      continue;
    }
    const bool is_better =
        best.statistics ? is_possible && candidate.series->shows_training && !candidate.warning
                        : is_possible || reading.is_of_training || candidate.series->counter;
    if (!is_better) continue;
    if (best.statistics)
      reading.warnings.push_back(warning_note(
          "timers_differ",
          "the log also has " + time_and_place(*best.statistics, best.times) +
              ", which would exceed the peak FLOP/s; if that time is right, check the scenario"));
    if (reading.statistics && (is_possible || candidate.hints.has_step_timer)) return reading;
    best = std::move(reading);
    source = candidate;
  }
  if (!best.choices.empty())
    ask_for_reading(
        {.file = file,
         .line = static_cast<int>(best.times.example_line),
         .message =
             "the step time can be read in several ways" +
             (best.times.example.empty() ? "" : " from this line:\n  " + best.times.example)},
        best.choices);
  return best;
}

std::string missing_times_text(const LoggedTimes& log) {
  constexpr std::size_t kMaxNames = 8;
  const std::string needed = "a time per step, a throughput, or a step counter with time stamps";
  if (log.series.empty() && log.skipped_bar_line > 0)
    return "has no lines with " + needed + ". The progress bar in line " +
           std::to_string(log.skipped_bar_line) +
           " is skipped, since its label, unit or nesting suggests other work than training steps; "
           "if it counts them, give its speed, as in --measured 1.25s/it";
  if (log.series.empty()) return "has no lines with " + needed;
  const RecordSeries& series = log.series.front();
  std::string names;
  for (std::size_t c = 0; c < std::min(series.columns.size(), kMaxNames); ++c)
    if (const std::string& name = series.columns[c].meaning.shown; !name.empty())
      names += (names.empty() ? "" : ", ") + quoted_field(name);
  const bool lacks_counter = !series.counter && (series.column_of(FieldRole::kTimeStamp) ||
                                                 series.column_of(FieldRole::kSpeed) ||
                                                 series.column_of(FieldRole::kEpochTime));
  return "has " + counted(std::ssize(series.rows), "record") +
         (names.empty() ? "" : " with " + names) +
         (series.example_line > 0 ? " (line " + std::to_string(series.example_line) + ")" : "") +
         (lacks_counter ? ", but no step counter. State the steps, as in --measured-as "
                          "10steps/line or 500steps/epoch"
                        : ", but needs " + needed +
                              ", beyond the first steps. If a field is one of these, name it: "
                              "--measured-as FIELD=ms/step or FIELD=tokens/s/GPU") +
         ". Or give the speed itself, as in --measured 1.25s or --measured 8192tokens/s/GPU";
}

}  // namespace stepcast
