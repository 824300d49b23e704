#include "sim/apps/interop/timings/witnesses.h"

#include <algorithm>

#include "sim/apps/interop/timings/known_programs.h"
#include "sim/apps/interop/timings/line_cursor.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

using Clarity = FieldMeaning::Clarity;
using Measure = MeasuredUnit::Measure;
using UnitSpan = MeasuredUnit::Span;

/// Two witnesses agree within the first factor. A timer that omits a little of each step is within
/// the second, and estimates and FLOP counts are within the third. All three are assumptions.
constexpr double kAgreement = 1.05, kNearby = 1.25, kRoughly = 1.4;

double factor_between(double one, double other) { return std::max(one / other, other / one); }

/// Applies a reading that names the field, or a unit alone that completes the field's own.
void apply_stated(const StatedReading& reading, Witness& witness) {
  FieldMeaning& meaning = witness.meaning;
  const MeasuredUnit& unit = reading.unit;
  if (reading.counts != StatedReading::Counts::kUnstated || unit.measure == Measure::kMemory ||
      meaning.role == FieldRole::kMemory)
    return;
  if (reading.field.empty() ? meaning.key == "value" && unit.is_speed()
                            : meaning.is_named(reading.field)) {
    meaning.unit = filled_unit(unit, meaning.unit);
    witness.is_selected = true;
  } else if (reading.field.empty() && meaning.role == FieldRole::kSpeed) {
    const MeasuredUnit filled = filled_unit(meaning.unit, unit);
    const bool fits = filled.measure == unit.measure &&
                      (unit.scale == 0 || filled.scale == unit.scale) &&
                      (unit.scope == MeasuredUnit::Scope::kUnstated || filled.scope == unit.scope);
    if (fits || unit.measure == Measure::kNone)
      meaning.unit = fits ? filled_unit(unit, filled) : filled;
    witness.is_selected |= fits;
  }
}

/// Returns `meaning`, but reads "time per 32 samples" as a step time if that is the batch of the
/// job or of one GPU.
FieldMeaning with_batch_as_step(FieldMeaning meaning, const TimedJob& job) {
  if (meaning.role != FieldRole::kOther || meaning.unit.measure != Measure::kTime) return meaning;
  std::string_view amount = text_after(meaning.key, "_per_").value_or("");
  const double count = take_digits(amount);
  const Measure measure = unit_named(std::string(amount) + "/s").measure;
  const double batch = measure == Measure::kTokenRate    ? job.tokens
                       : measure == Measure::kSampleRate ? job.samples
                                                         : 0;
  if (batch == 0 || (count != batch && count * job.gpus != batch)) return meaning;
  const FieldMeaning plain = field_meaning(meaning.key.substr(0, meaning.key.find("_per_")), "s");
  meaning.role = plain.role;
  meaning.clarity = plain.clarity;
  meaning.unit.span = UnitSpan::kStep;
  return meaning;
}

/// Completes the unit of a clock. A date may be in seconds or milliseconds since 1970.
void mark_as_clock(const SeriesTimeline& timeline, Witness& witness) {
  MeasuredUnit& unit = witness.meaning.unit;
  unit.measure = Measure::kTime;
  unit.span = UnitSpan::kRun;
  const double value = timeline.median_value(witness.column);
  if (unit.scale == 0 && value > 1e9) witness.meaning.role = FieldRole::kTimeStamp;
  if (unit.scale == 0 &&
      (witness.meaning.role == FieldRole::kTimeStamp || witness.meaning.may_be_clock))
    unit.scale = value > 1e12 ? 1e-3 : 1;
}

/// Returns whether stamps such as "14:10" may be times of day. They are minutes and seconds if they
/// start near zero, or are in proportion to the counter.
bool may_be_time_of_day(const SeriesTimeline& timeline, std::size_t column) {
  const RecordSeries& series = timeline.series();
  if (!series.columns[column].may_be_minutes) return false;
  const SeriesRow &first = series.rows.front(), &middle = series.rows[series.rows.size() / 2];
  const double start = first.value(column),
               pace = (middle.value(column) - start) / (middle.position - first.position);
  return start >
             4 * std::max(timeline.median_increase(column) * timeline.steps_per_report(), 1.0) &&
         !(pace > 0 && factor_between(start, pace * first.position) < kNearby);
}

bool has_line_per_epoch(const SeriesTimeline& timeline) {
  const auto epoch = timeline.series().column_of(FieldRole::kEpoch);
  return !timeline.series().counter && timeline.counts_steps() && epoch &&
         std::abs(timeline.median_increase(*epoch) * timeline.steps_per_report() - 1) < 0.01;
}

std::vector<UnitSpan> possible_spans(const SeriesTimeline& timeline, const Witness& witness,
                                     bool logs_microbatches) {
  const MeasuredUnit& unit = witness.meaning.unit;
  const bool is_time = unit.measure == Measure::kTime || unit.measure == Measure::kNone;
  // ESPnet counts microbatches, but its "train_time" runs from one optimizer step to the next.
  const bool is_stated = unit.span > UnitSpan::kStep ||
                         ((witness.is_selected || witness.meaning.key == "train_time") &&
                          unit.span == UnitSpan::kStep &&
                          (!logs_microbatches || witness.meaning.clarity != Clarity::kPerStep));
  if (is_stated && (is_time || unit.span == UnitSpan::kMicrobatch)) return {unit.span};
  const RecordSeries& series = timeline.series();
  std::vector<UnitSpan> spans = {logs_microbatches ? UnitSpan::kMicrobatch : UnitSpan::kStep};
  // Beside a counter of microbatches and one of steps, only its name says which a time belongs to.
  if (logs_microbatches && series.counter && timeline.median_increase(*series.counter) == 1) {
    const bool counts_iterations =
        series.columns[*series.counter].meaning.role == FieldRole::kIterationCounter;
    const bool names_steps = has_listed_word(name_words(witness.meaning.name),
                                             counts_iterations ? "step steps iter*" : "step steps");
    // In "step 40 global_step 10", that name fits both counters.
    const auto step = series.column_of(FieldRole::kStepCounter);
    const bool names_both = !witness.is_selected && step && timeline.median_increase(*step) > 1;
    if (names_steps && !names_both) spans.clear();
    if (names_steps || witness.meaning.clarity != Clarity::kPerStep)
      spans.push_back(UnitSpan::kStep);
  }
  if (is_time && unit.span == UnitSpan::kUnstated) {
    // Without a counter, "time" may as well be that of an epoch.
    if (!timeline.counts_steps() && !witness.is_selected) return {};
    if (has_line_per_epoch(timeline)) spans.clear();
    spans.push_back(UnitSpan::kInterval);
  }
  return spans;
}

void add_readings(const SeriesTimeline& timeline, bool logs_microbatches, Witness& witness) {
  for (const UnitSpan span : possible_spans(timeline, witness, logs_microbatches))
    for (MeasuredUnit unit : possible_units(witness.meaning.unit, timeline.job())) {
      unit.span = span;
      const auto steps = timeline.statistics(timeline.step_times(witness.column, unit));
      if (steps && witness.reading_near(steps->median, 1.001) == nullptr)
        witness.readings.push_back({unit, steps->median, witness.meaning.offered_key()});
    }
  if (witness.readings.empty()) return;
  // A clock may be off by one tick in the whole time that it measures.
  const MeasuredUnit& unit = witness.readings.front().unit;
  const StepStatistics steps =
      timeline.statistics(timeline.step_times(witness.column, unit)).value_or(StepStatistics{});
  const double size = witness.is_clock()
                          ? steps.median * static_cast<double>(steps.steps) / unit.scale
                          : 2 * timeline.median_value(witness.column);
  witness.rounding = std::min(timeline.series().columns[witness.column].resolution / size, 1.0);
}

/// Returns whether enough records have a field. A rare one belongs to a summary of the run.
bool is_regular_field(const RecordSeries& series, const Witness& witness) {
  const auto count = std::ranges::count_if(
      series.rows, [&](const SeriesRow& row) { return !std::isnan(row.value(witness.column)); });
  return 2 * count > std::ssize(series.rows) || count >= (witness.meaning.may_be_clock ? 10 : 3);
}

/// Returns whether a field is a constant integer without a unit, such as the length in "T 4096".
bool looks_like_setting(const RecordSeries& series, const Witness& witness) {
  const std::size_t c = witness.column;
  return witness.meaning.unit.scale == 0 && witness.meaning.clarity == Clarity::kPlain &&
         series.columns[c].resolution == 1 &&
         std::ranges::all_of(series.rows, [&](const SeriesRow& row) {
           return row.value(c) == series.rows[0].value(c);
         });
}

/// Returns a key that is largest for the witness that gives the step time most directly.
auto directness(const Witness& witness) {
  const FieldMeaning& meaning = witness.meaning;
  return std::tuple(witness.is_selected, meaning.unit.span != UnitSpan::kRemaining,
                    !witness.is_clock(), meaning.clarity != Clarity::kDoubtful,
                    meaning.unit.measure < Measure::kFlopRate, !meaning.is_average,
                    witness.rounding < 0.05, meaning.unit.times_steps(), meaning.clarity,
                    meaning.has_plain_name, meaning.unit.measure == Measure::kTime,
                    meaning.unit.times_steps() == (meaning.unit.scope < MeasuredUnit::Scope::kGpu));
}

Witness with_reading(Witness witness, const PossibleReading& reading) {
  witness.readings = {reading};
  return witness;
}

/// Returns whether a field is the mean since the start of the clock, which hides every change.
bool is_running_mean(const SeriesTimeline& timeline, const Witness& witness,
                     const PossibleReading& reading, const Witness& clock) {
  const RecordSeries& series = timeline.series();
  MeasuredUnit unit = reading.unit;
  unit.span = UnitSpan::kStep;
  const auto matches = std::ranges::count_if(series.rows, [&](const SeriesRow& row) {
    const double elapsed = row.value(clock.column) * clock.readings.front().unit.scale;
    return std::abs(seconds_per_step(row.value(witness.column), unit, timeline.job()) * row.count -
                    elapsed) < 1 + 0.01 * elapsed;
  });
  return witness.meaning.is_average || 10 * matches >= 9 * std::ssize(series.rows);
}

/// Prefers a timer that the clock confirms, since it is finer and omits pauses.
Witness decide_with_clock(const SeriesTimeline& timeline, std::span<const Witness> witnesses,
                          const Witness& clock, const LogHints& hints, std::vector<Note>& notes) {
  const Witness* dissenter = nullptr;
  for (const Witness& witness : witnesses) {
    if (witness.is_clock() || !witness.meaning.unit.times_steps() || witness.rounding > 0.05 ||
        witness.meaning.unit.span == UnitSpan::kRemaining)
      continue;
    const bool is_mean = !hints.has_step_timer &&
                         is_running_mean(timeline, witness, witness.readings.front(), clock);
    if (const RecordSeries& series = timeline.series();
        series.is_bar && witness.column == kBarSpeed) {
      // The smoothing of a bar can be undone only from all of its drawings.
      const bool is_merged = std::ranges::max(series.rows, {}, &SeriesRow::reports).reports > 1;
      const bool is_coarse = witness.rounding > std::max(0.01, clock.rounding);
      return is_merged || is_coarse || !timeline.bar_follows_clock() ||
                     (is_mean && factor_between(witness.seconds(), clock.seconds()) > 1.02)
                 ? clock
                 : witness;
    }
    if (const PossibleReading* reading =
            witness.reading_near(clock.seconds(), kAgreement + clock.rounding))
      return is_mean || reading->unit.span == UnitSpan::kInterval ? clock
                                                                  : with_reading(witness, *reading);
    // A short time with unknown words in its name, such as "fetch_batch", is of a part of the step.
    if (!witness.meaning.has_plain_name && !hints.has_step_timer &&
        10 * witness.seconds() < clock.seconds())
      continue;
    if (dissenter == nullptr && !is_mean && witness.meaning.clarity != Clarity::kDoubtful)
      dissenter = &witness;
  }
  if (dissenter == nullptr) return clock;
  // A timer that is a little longer than the clock allows is a mean that includes the warm-up. One
  // that is several times longer shows that the counter counts parts of steps.
  const PossibleReading& reading = *dissenter->reading_near(clock.seconds(), INFINITY);
  const double ratio = reading.seconds / clock.seconds();
  const bool wins = dissenter->meaning.clarity == Clarity::kPerStep &&
                    (hints.has_step_timer ||
                     (ratio < 1 ? ratio * kNearby > 1
                                : ratio * kAgreement > 2 && dissenter->readings.size() == 1 &&
                                      reading.unit.span == UnitSpan::kStep));
  const Witness timer = with_reading(*dissenter, reading);
  const std::string other = (wins ? clock : timer).option();
  if (!hints.has_step_timer || clock.seconds() > kNearby * reading.seconds)
    notes.push_back(warning_note(
        "timer_and_clock_differ",
        quoted_field(dissenter->meaning.shown) + " gives " + to_text(Seconds(reading.seconds)) +
            " per step, but the log's clock shows " + to_text(Seconds(clock.seconds())) +
            "; to use " + (wins ? "the clock" : "that field") + " instead, add --measured-as " +
            other,
        {{"field", reading.field}, {kOtherReading, other}}));
  return wins ? timer : clock;
}

/// Returns whether another field of the records, or their estimate of the remaining time, implies
/// the step time of `reading`.
bool is_confirmed(const SeriesTimeline& timeline, std::span<const Witness> witnesses,
                  const Witness& witness, const PossibleReading& reading) {
  const RecordSeries& series = timeline.series();
  if (const auto eta = series.column_of(FieldRole::kRemainingTime);
      eta && series.counter && series.total > 0) {
    const SeriesRow& row = series.rows[series.rows.size() / 2];
    const double steps = (series.total - row.count) / timeline.median_increase(*series.counter);
    const double seconds = row.value(*eta) * series.columns[*eta].meaning.unit.scale / steps;
    if (seconds > 0 && factor_between(seconds, reading.seconds) < kRoughly) return true;
  }
  return std::ranges::any_of(witnesses, [&](const Witness& other) {
    const double factor = other.meaning.unit.measure >= Measure::kFlopRate ? kRoughly : kNearby;
    // Two fields with the same gap in their units would confirm each other's every reading.
    const bool is_alike = other.readings.size() > 1 &&
                          other.meaning.unit.times_steps() == witness.meaning.unit.times_steps() &&
                          other.meaning.unit.measure != Measure::kMfu;
    return other.column != witness.column && !is_alike &&
           other.reading_near(reading.seconds, factor) != nullptr;
  });
}

Witness narrowed(const SeriesTimeline& timeline, std::span<const Witness> witnesses,
                 const Witness& witness) {
  Witness result = witness;
  std::erase_if(result.readings, [&](const PossibleReading& reading) {
    return !is_confirmed(timeline, witnesses, witness, reading);
  });
  if (result.readings.empty()) result = witness;
  keep_physical_readings(result.readings, timeline.job());
  return result;
}

}  // namespace

std::string Witness::option() const {
  return meaning.offered_key() + (is_clock() ? "" : "=" + unit_option(readings.front().unit));
}

const PossibleReading* Witness::reading_near(double step_seconds, double factor) const {
  const auto distance = [&](const PossibleReading& reading) {
    return factor_between(reading.seconds, step_seconds);
  };
  const auto nearest = std::ranges::min_element(readings, {}, distance);
  return nearest != readings.end() && distance(*nearest) <= factor + rounding ? &*nearest : nullptr;
}

std::vector<Witness> witnesses_of(const SeriesTimeline& timeline,
                                  std::span<const StatedReading> stated, bool logs_microbatches) {
  const RecordSeries& series = timeline.series();
  const std::vector<StatedReading> known = known_readings(series);
  std::vector<Witness> witnesses;
  for (std::size_t c = 0; c < series.columns.size(); ++c) {
    if (c == series.counter) continue;
    Witness witness{.column = c,
                    .meaning = with_batch_as_step(series.columns[c].meaning, timeline.job())};
    FieldMeaning& meaning = witness.meaning;
    const bool is_cumulative = timeline.is_cumulative(c);
    // A rising decimal number at the start of a line is a doubtful clock.
    if (c == 0 && meaning.key.empty() && is_cumulative && series.columns[c].resolution < 1)
      meaning = field_meaning("first number", "s");
    if (meaning.role == FieldRole::kTimeStamp || (series.is_bar && c == kBarElapsed) ||
        (is_cumulative && meaning.unit.measure == Measure::kTime && meaning.unit.times_steps() &&
         (meaning.clarity != Clarity::kPerStep || is_listed(meaning.key, "*total* *cum*"))))
      meaning.unit.span = UnitSpan::kRun;
    if (meaning.role >= FieldRole::kRemainingTime && meaning.unit.scale > 0 &&
        meaning.clarity != Clarity::kPerStep && timeline.is_countdown(c)) {
      meaning.unit.span = UnitSpan::kRemaining;
      meaning.role = FieldRole::kSpeed;
      meaning.clarity = Clarity::kPlain;
      meaning.is_average = true;
    } else if (meaning.role == FieldRole::kEpochTime &&
               (is_cumulative || has_line_per_epoch(timeline))) {
      meaning.role = FieldRole::kSpeed;
      meaning.clarity = Clarity::kPlain;
    }
    for (const StatedReading& reading : known)
      if (meaning.is_named(reading.field)) meaning.unit = filled_unit(meaning.unit, reading.unit);
    for (const StatedReading& reading : stated) apply_stated(reading, witness);
    if (looks_like_setting(series, witness)) meaning.clarity = Clarity::kDoubtful;
    if (witness.is_clock()) mark_as_clock(timeline, witness);
    // A field that rises by exactly one in each step is a counter, whatever its name, and so is a
    // rising "time/sample".
    if (is_cumulative && meaning.unit.span == UnitSpan::kSample) continue;
    const bool is_speed =
        meaning.role == FieldRole::kSpeed &&
        (witness.is_clock() || timeline.median_increase(c) != 1 || !is_cumulative);
    if (!(witness.is_selected || is_speed || meaning.role == FieldRole::kTimeStamp) ||
        (witness.is_clock() && !timeline.counts_steps()) || !is_regular_field(series, witness))
      continue;
    add_readings(timeline, logs_microbatches, witness);
    if (!witness.is_selected && may_be_time_of_day(timeline, c)) {
      meaning.unit.scale = 60;
      add_readings(timeline, logs_microbatches, witness);
    }
    if (witness.is_clock()) keep_physical_readings(witness.readings, timeline.job());
    if (!witness.readings.empty()) witnesses.push_back(std::move(witness));
  }
  for (Witness& witness : witnesses)
    if (series.columns[witness.column].may_be_minutes)
      witness = narrowed(timeline, witnesses, witness);
  std::ranges::stable_sort(witnesses, std::greater(), directness);
  return witnesses;
}

const Witness* clock_among(std::span<const Witness> witnesses) {
  // Time stamps come first, unless they are too coarse for the length of the run.
  const auto flaws = [](const Witness& witness) {
    return std::pair(std::max(witness.rounding, 0.02),
                     witness.meaning.role != FieldRole::kTimeStamp);
  };
  const Witness* clock = nullptr;
  for (const Witness& witness : witnesses)
    if (witness.is_clock() && witness.readings.size() == 1 &&
        (witness.meaning.role == FieldRole::kTimeStamp ||
         witness.meaning.clarity != Clarity::kDoubtful) &&
        (clock == nullptr || flaws(witness) < flaws(*clock)))
      clock = &witness;
  return clock;
}

std::optional<Witness> deciding_witness(const SeriesTimeline& timeline,
                                        std::span<const Witness> witnesses, const LogHints& hints,
                                        std::vector<Note>& notes) {
  if (witnesses.empty()) return std::nullopt;
  const Witness& first = witnesses.front();
  if (const Witness* clock = clock_among(witnesses); clock != nullptr && !first.is_selected)
    return decide_with_clock(timeline, witnesses, *clock, hints, notes);
  Witness result = narrowed(timeline, witnesses, first);
  if (timeline.series().is_bar) return result;
  for (const Witness& witness : witnesses.subspan(1)) {
    const Witness other = narrowed(timeline, witnesses, witness);
    if (directness(other) == directness(first) && other.meaning.key != first.meaning.key &&
        other.meaning.unit.measure == first.meaning.unit.measure) {
      if (result.reading_near(other.seconds(), kAgreement) == nullptr)
        std::ranges::copy(other.readings, std::back_inserter(result.readings));
    } else if (const FieldMeaning& meaning = other.meaning;
               !first.is_selected && meaning.unit.measure == Measure::kTime &&
               meaning.clarity != Clarity::kDoubtful && !meaning.is_average &&
               !meaning.may_be_clock && other.seconds() > result.seconds() &&
               witness.reading_near(result.seconds(), kNearby) == nullptr) {
      // Beside the times of the forward and backward passes, "step time" may be the optimizer's.
      const std::string rival =
          meaning.key == first.meaning.key
              ? "another field of that name is longer; to use that time instead, give it to "
                "`predict --measured`"
              : quoted_field(meaning.shown) +
                    " is longer; to use that field instead, add --measured-as " +
                    meaning.offered_key();
      notes.push_back(warning_note(
          "timers_differ",
          quoted_field(first.meaning.shown) + " is taken for the step time, but " + rival,
          {{"field", meaning.offered_key()},
           meaning.key == first.meaning.key
               ? MessageField{kOtherFactor, number_text(other.seconds() / result.seconds())}
               : MessageField{kOtherReading, other.option()}}));
    }
  }
  return result;
}

std::string quoted_field(std::string_view name) {
  std::string text(name.substr(0, 80));
  std::ranges::replace_if(
      text, [](char c) { return c < ' ' || c > '~'; }, '?');
  return '"' + text + '"';
}

}  // namespace stepcast
