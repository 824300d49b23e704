#include "sim/apps/interop/timings/series_reading.h"

#include <algorithm>

#include "sim/apps/interop/timings/counter_reading.h"
#include "sim/apps/interop/timings/witnesses.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

using Measure = MeasuredUnit::Measure;

/// Quotes the counter of a series' example and the fields that `witness` is read from. The line
/// itself is not kept, since its other text may be confidential.
std::string quoted_example(const RecordSeries& series, const Witness& witness) {
  const std::vector<std::string> phases = split_at(witness.meaning.name, "+");
  std::string text;
  for (std::size_t c = 0; c < series.columns.size() && series.example_line > 0; ++c) {
    const FieldMeaning& meaning = series.columns[c].meaning;
    const double value = series.example.value(c);
    const bool is_read =
        c == series.counter || c == witness.column ||
        std::ranges::count(phases, meaning.name) > 0 ||
        std::ranges::count(witness.readings, meaning.offered_key(), &PossibleReading::field) > 0;
    if (!is_read || std::isnan(value) || meaning.role == FieldRole::kTimeStamp) continue;
    text += (text.empty() ? "" : ", ") +
            (meaning.name.empty() ? "counter" : quoted_field(meaning.shown)) + " = " +
            number_text(value, 9);
  }
  return text;
}

/// Reads the step times of one series.
class SeriesReader {
 public:
  SeriesReader(const RecordSeries& series, const TimedJob& job, const LogHints& hints,
               std::span<const StatedReading> stated)
      : series_(series),
        job_(job),
        hints_(hints),
        stated_(stated),
        counter_(series.counter ? series.columns[*series.counter].meaning : FieldMeaning{}) {}

  SeriesReading read(double seconds_elsewhere) && {
    for (const StatedReading& reading : stated_)
      if (reading.microbatches > 0) job_.microbatches = reading.microbatches;
    const CounterReading counter =
        read_counter(SeriesTimeline(series_, job_, hints_), hints_, stated_);
    const double counts_per_step = counter.counts_per_step;
    if (counts_per_step <= 0) return {};
    if (counter.warning) result_.warnings.push_back(*counter.warning);
    if (counter.microbatches > 1) job_.microbatches = counter.microbatches;
    const SeriesTimeline timeline(series_, job_, hints_, 1 / counts_per_step);
    const std::vector<Witness> witnesses =
        witnesses_of(timeline, stated_, counter.microbatches > 1);
    std::optional<Witness> witness =
        deciding_witness(timeline, witnesses, hints_, result_.warnings);
    if (!witness || !is_usable(*witness)) return {};
    result_.is_of_training =
        witness->is_selected || hints_.has_step_timer || times_training(witness->meaning);
    result_.times.example = quoted_example(series_, *witness);
    result_.times.example_line = series_.example_line;
    if (const PossibleReading* reading =
            seconds_elsewhere > 0 ? witness->reading_near(seconds_elsewhere, 1.25) : nullptr)
      witness->readings = {*reading};
    if (witness->readings.size() > 1) {
      result_.choices = witness->readings;
      return std::move(result_);
    }
    const MeasuredUnit& unit = witness->readings.front().unit;
    result_.statistics = timeline.statistics(timeline.step_times(witness->column, unit));
    describe(timeline, *witness, clock_among(witnesses), counts_per_step);
    if (!witness->is_selected) result_.option = witness->option();
    result_.times.lacks_counter = !series_.counter && !witness->is_selected &&
                                  std::ranges::none_of(stated_, [](const StatedReading& reading) {
                                    return reading.steps_per_line + reading.steps_per_epoch > 0;
                                  });
    using Counts = StatedReading::Counts;
    const Counts clocked = witness->is_clock() ? counter.counts : Counts::kSteps;
    if (unit.counts_samples() || clocked == Counts::kSamples)
      result_.times.throughput = RunTimes::Throughput::kSamples;
    else if (!unit.times_steps() || clocked == Counts::kTokens)
      result_.times.throughput = RunTimes::Throughput::kTokens;
    add_batch(timeline, witnesses, *witness);
    add_warnings(timeline, *witness);
    if (clock_among(witnesses) == nullptr) warn_of_omitted_phases(timeline, *witness);
    return std::move(result_);
  }

 private:
  void warn(std::string_view code, std::string text, MessageFields fields = {}) {
    result_.warnings.push_back(warning_note(code, std::move(text), std::move(fields)));
  }

  bool is_usable(const Witness& witness) const {
    const FieldMeaning& meaning = witness.meaning;
    if (witness.is_selected) return true;
    if (hints_.has_run_mean && (!meaning.unit.times_steps() || witness.readings.size() > 1 ||
                                !(series_.shows_training || series_.is_bar)))
      return false;
    if (series_.shows_training || series_.is_bar) return true;
    if (hints_.steps_per_line > 0 &&
        (series_.column_of(FieldRole::kEpochTime) || series_.column_of(FieldRole::kEpoch)))
      return true;
    // Without a loss, a name must show that the numbers are about steps.
    return counter_.role != FieldRole::kOther ||
           meaning.clarity == FieldMeaning::Clarity::kPerStep || meaning.has_plain_name ||
           (!meaning.unit.times_steps() && meaning.clarity == FieldMeaning::Clarity::kPlain);
  }

  bool times_training(const FieldMeaning& meaning) const {
    if (series_.is_evaluation ||
        (meaning.clarity == FieldMeaning::Clarity::kDoubtful && meaning.role == FieldRole::kSpeed))
      return false;
    return series_.shows_training || hints_.steps_per_line > 0 ||
           (counter_.role == FieldRole::kBatchCounter
                ? series_.column_of(FieldRole::kEpoch).has_value()
                : counter_.role != FieldRole::kOther) ||
           (series_.is_bar ? hints_.has_step_bar
                           : meaning.clarity == FieldMeaning::Clarity::kPerStep);
  }

  void describe(const SeriesTimeline& timeline, const Witness& witness, const Witness* clock,
                double counts_per_step) {
    RunTimes& times = result_.times;
    const MeasuredUnit& unit = witness.readings.front().unit;
    const bool is_bar = series_.is_bar && witness.column <= kBarSpeed;
    times.intervals = timeline.intervals(
        witness.column, unit,
        clock == nullptr || is_bar || witness.is_clock()
            ? std::nullopt
            : std::optional(LogClock{clock->column, clock->readings.front().unit.scale}));
    times.reading = is_bar ? std::string("the progress bar's ") +
                                 (witness.is_clock() ? "elapsed time" : "speed")
                    : witness.meaning.role == FieldRole::kTimeStamp
                        ? "the time stamps against " + counter_name(series_)
                        : quoted_field(witness.meaning.shown) + " as " + unit_in_words(unit);
    if (unit.times_steps() && hints_.steps_per_line == 0 &&
        (counts_per_step > 1 || unit.span == MeasuredUnit::Span::kMicrobatch))
      times.reading += ", at " +
                       with_thousands(counts_per_step > 1 ? counts_per_step : job_.microbatches) +
                       " counts per optimizer step";
    if (hints_.steps_per_line > 0)
      times.reading += ", at " + number_text(hints_.steps_per_line, 6) + " steps per line";
    else if (counts_per_step < 1)
      times.reading += ", at " + number_text(1 / counts_per_step, 6) + " steps per epoch";
    if (series_.total == 0 && clock != nullptr && timeline.steps_per_report() > 1 &&
        std::ranges::any_of(series_.rows, &SeriesRow::begins_epoch))
      times.reading += " (an epoch's unlogged steps and a pause after them look the same)";
    const SeriesRow& last = series_.rows.back();
    const auto total = series_.column_of(FieldRole::kTotalSteps);
    // Beside an epoch, a counter's end may be that of the epoch.
    const bool ends_run =
        last.position == last.count && (counter_.role == FieldRole::kUpdateCounter ||
                                        (last.epoch == 0 && !series_.column_of(FieldRole::kEpoch)));
    const double end = total && last.value(*total) > last.count ? last.value(*total)
                       : ends_run                               ? series_.total
                                                                : 0;
    times.total_steps = end > 0 ? std::llround(end / counts_per_step) : hints_.total_steps;
    if (series_.counter) describe_end(timeline.steps_per_report(), counts_per_step, end == 0);
    if (clock != nullptr)
      if (const double date = last.value(clock->column) * clock->readings.front().unit.scale;
          date > 1e9 && date < 1e10)
        times.last_date = date + series_.columns[clock->column].utc_offset;
    if (const auto data = series_.column_of(FieldRole::kDataWait)) {
      // A time without a unit has that of the step's timer.
      MeasuredUnit wait = filled_unit(series_.columns[*data].meaning.unit, unit);
      wait.span = unit.span == MeasuredUnit::Span::kInterval ? unit.span
                  : counts_per_step == job_.microbatches     ? MeasuredUnit::Span::kMicrobatch
                  : witness.is_clock()                       ? MeasuredUnit::Span::kStep
                                                             : unit.span;
      const double seconds =
          timeline.statistics(timeline.step_times(*data, wait, true), /*with_zeros=*/true)
              .value_or(StepStatistics{})
              .mean;
      if (wait.scale > 0 && !timeline.is_cumulative(*data) && seconds < result_.statistics->mean)
        times.data_wait = Seconds(seconds);
    }
  }

  /// Compares the last report with the run's total or, if `may_end_epoch`, with that of its epoch.
  void describe_end(double steps_per_report, double counts_per_step, bool may_end_epoch) {
    RunTimes& times = result_.times;
    const SeriesRow& last = series_.rows.back();
    const bool is_of_epoch = may_end_epoch && series_.total > 0;
    constexpr int kRowsOfRestart = 3;
    const double lost =
        series_.rows_behind < kRowsOfRestart ? 0 : std::max(last.count - series_.latest_count, 0.0);
    const double step = ((is_of_epoch ? last.count : last.position) - lost) / counts_per_step;
    double total =
        is_of_epoch ? series_.total / counts_per_step : static_cast<double>(times.total_steps);
    // A rising "total steps" is another counter.
    if (const auto c = series_.column_of(FieldRole::kTotalSteps);
        c && last.value(*c) > series_.rows.front().value(*c))
      return;
    // Of several totals, such as those of the run and of its schedule, the next one counts.
    if (const auto next = hints_.logged_totals.lower_bound(step - 1);
        total == 0 && last.position == last.count && next != hints_.logged_totals.end())
      total = *next;
    // A counter that may start at 0 ends one report before its total.
    const bool starts_at_one = !series_.is_bar && counts_per_step == 1 &&
                               (hints_.has_step_timer || series_.rows.front().count == 1);
    if (total - step > std::ceil(steps_per_report) - (starts_at_one ? 1 : 0))
      times.early_end = "stops at step " + with_thousands(step) + " of " + with_thousands(total) +
                        (is_of_epoch && last.position > last.count ? " in its last epoch" : "");
    times.shows_end = total > 0 && !is_of_epoch && times.early_end.empty();
  }

  /// Finds the batch by a counter of samples or tokens, or else by a rate and an independent time.
  void add_batch(const SeriesTimeline& timeline, std::span<const Witness> witnesses,
                 const Witness& chosen) {
    const Witness* const timer = chosen.meaning.unit.times_steps() ? &chosen
                                 : result_.statistics->has_pauses  ? nullptr
                                                                   : clock_among(witnesses);
    const auto amount = [&](FieldRole counter, Measure measure, double expected) {
      if (const auto c = series_.column_of(counter); c && c != series_.counter && series_.counter) {
        const double increase = timeline.median_increase(*c);
        if (increase * timeline.steps_per_report() > 20 * series_.columns[*c].resolution ||
            series_.columns[*c].resolution <= 1)
          return std::abs(increase * job_.gpus - expected) < 0.05 * expected
                     ? expected
                     : std::max(increase, 0.0);
      }
      for (const Witness& rate : witnesses) {
        if (timer == nullptr || rate.meaning.unit.measure != measure) continue;
        if (const PossibleReading* reading =
                rate.reading_near(timer->seconds(), rate.readings.size() == 1 ? INFINITY : 1.05))
          return expected * timer->seconds() / reading->seconds;
      }
      return 0.0;
    };
    result_.times.tokens_per_step =
        amount(FieldRole::kTokenCounter, Measure::kTokenRate, job_.tokens);
    result_.times.samples_per_step =
        amount(FieldRole::kSampleCounter, Measure::kSampleRate, job_.samples);
  }

  /// Warns if the median does not represent the run: a third of it has another level, or the mean
  /// is far off.
  void warn_of_uneven_pace() {
    constexpr double kMaxFactor = 1.15;  // This limit is an assumption.
    constexpr std::size_t kFewestOfLevel = 5;
    const StepStatistics& steps = *result_.statistics;
    const auto differs = [&](double seconds) {
      return std::max(seconds / steps.median, steps.median / seconds) > kMaxFactor;
    };
    const auto report = [&](const std::string& name, double seconds) {
      warn("uneven_pace", "the median step takes " + to_text(Seconds(steps.median)) + ", but " +
                              name + " is " + to_text(Seconds(seconds)));
    };
    std::vector<StepInterval> intervals = result_.times.intervals;
    std::erase_if(intervals, [](const StepInterval& interval) {
      return interval.kind != StepInterval::Kind::kTraining;
    });
    const std::size_t third = intervals.size() / 3;
    for (std::size_t end = intervals.size(); third >= kFewestOfLevel && end >= third;
         end -= third) {
      std::vector<double> times;
      for (std::size_t i = end - third; i < end; ++i)
        times.push_back(intervals[i].step_time.value());
      if (differs(median(times)))
        return report("the median of steps " + std::to_string(intervals[end - third].last_step) +
                          " to " + std::to_string(intervals[end - 1].last_step),
                      median(times));
    }
    if (differs(steps.mean)) report("the mean", steps.mean);
  }

  /// Warns of each time that a sum of phases, such as "fwd+bwd", does not include.
  void warn_of_omitted_phases(const SeriesTimeline& timeline, const Witness& witness) {
    const FieldMeaning& sum = witness.meaning;
    const std::vector<std::string> phases = split_at(sum.name, "+");
    if (phases.size() < 2) return;
    const auto median_time = [&](std::size_t c) {
      return timeline.median_value(c) *
             filled_unit(series_.columns[c].meaning.unit, witness.readings.front().unit).scale;
    };
    for (std::size_t c = 0; c < series_.columns.size(); ++c)
      if (const FieldMeaning& other = series_.columns[c].meaning;
          other.unit.measure == Measure::kTime && other.key != sum.key && !other.is_of_evaluation &&
          (other.role == FieldRole::kOther || other.role == FieldRole::kSpeed) &&
          std::ranges::count(phases, other.name) == 0)
        warn("timers_differ",
             quoted_field(sum.shown) + " omits " + quoted_field(other.shown) +
                 "; if that time adds to the step, give the total, as in --measured 1.25s",
             {{kOtherFactor, number_text(1 + median_time(c) / median_time(witness.column))}});
  }

  void add_warnings(const SeriesTimeline& timeline, const Witness& witness) {
    const FieldMeaning& meaning = witness.meaning;
    const StepStatistics& steps = *result_.statistics;
    const std::string field = quoted_field(meaning.shown);
    if (timeline.is_excerpt())
      warn("few_reports", "the log has so few reports that the step time may include the warm-up");
    if (witness.rounding > 0.1)
      warn("coarse_step_time",
           field + " has so few digits that it may be off by " +
               number_text(100 * witness.rounding, 2) + " %",
           {{kOtherFactor, number_text(1 + witness.rounding)}});
    if (meaning.unit.measure >= Measure::kFlopRate)
      warn("flop_convention", field +
                                  " is converted with stepcast's count of FLOPs, and the program "
                                  "may count them differently");
    warn_of_uneven_pace();
    if (2 * series_.differing_copies * timeline.steps_per_report() >
            static_cast<double>(steps.steps) &&
        series_.differing_copies >= 3)
      warn("copies_differ",
           "the steps are logged more than once with different times, as by several ranks or runs; "
           "the first of each is used, and others such as line " +
               std::to_string(series_.differing_line) + " are not");
    if (witness.is_selected || hints_.has_step_timer) return;
    if (steps.has_pauses && (witness.is_clock() || series_.is_bar))
      warn("pauses_in_step_time",
           "the step time includes evaluations or checkpoints, since every interval has one");
    if (meaning.is_average && !witness.is_clock())
      warn("running_mean", field + " is an average, which may include the warm-up and pauses");
    if (counter_.role == FieldRole::kLogCounter && witness.is_clock() &&
        counts_stated_in(stated_) == StatedReading::Counts::kUnstated)
      warn("counter_may_count_reports",
           "\"_step\" counts the calls of wandb.log() unless the program sets it; confirm that it "
           "counts "
           "optimizer steps with --measured-as steps, or export the program's own counter",
           {{kFirstReading, "steps"}, {kOtherReading, "2microbatches/step"}});
    if (!result_.is_of_training)
      warn("may_not_be_training",
           "nothing in the log confirms that " + (series_.is_bar ? counter_name(series_) : field) +
               " times training steps and nothing else; check the line that was read");
  }

  const RecordSeries& series_;
  TimedJob job_;
  const LogHints& hints_;
  std::span<const StatedReading> stated_;
  FieldMeaning counter_;
  SeriesReading result_;
};

}  // namespace

SeriesReading read_series(const RecordSeries& series, const TimedJob& job, const LogHints& hints,
                          std::span<const StatedReading> stated, double seconds_elsewhere) {
  return SeriesReader(series, job, hints, stated).read(seconds_elsewhere);
}

}  // namespace stepcast
