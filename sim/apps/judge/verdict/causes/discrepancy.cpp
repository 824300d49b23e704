#include "sim/apps/judge/verdict/causes/discrepancy.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/judge/verdict/history/run_history.h"
#include "sim/base/numerics/portable_math.h"
#include "sim/base/numerics/statistics.h"
#include "sim/frameworks/accelerate_rules.h"

namespace stepcast {
namespace {

/// Returns the chance that a job with this state fits in memory. The transition is as wide as that
/// between kTightFrom and kDoesNotFitFrom, and neither outcome is ever certain.
double chance_of_fitting(const StepState& state) {
  constexpr double kSigma = 0.08, kSurprise = 0.005;
  return std::clamp(normal_below((1 - state.device / state.capacity) / kSigma), kSurprise,
                    1 - kSurprise);
}

}  // namespace

Discrepancy::Discrepancy(const MeasuredRun& run, const Verdict& checked)
    : run_(run), verdict_(run.verdict()), is_beyond_limits_(!checked.is_as_predicted()) {
  const Published& measured = run.scenario.published;
  std::int64_t first_step = 0;
  if (verdict_.time) {
    step_ = measured.step_time;
    const RunHistory history = history_of(run);
    if (const LevelChange* slowdown = history.lasting_slowdown();
        slowdown && history.levels.current > slowdown->before) {
      step_ = history.levels.current;
      before_ = slowdown->before;
      first_step = slowdown->step;
    }
  }
  const Verdict& stated = checked.time || checked.memory ? checked : verdict_;
  const bool time_differs = before_ || stated.stated_time_outcome() != Outcome::kInside;
  is_about_memory_ =
      !verdict_.time || verdict_.out_of_memory || (!time_differs && !stated.is_inside());
  const std::optional<JudgedValue>& limited = is_about_memory_ ? checked.memory : checked.time;
  is_since_baseline_ = is_beyond_limits_ && !before_ && limited && limited->is_of_baseline;
  if (is_since_baseline_ && is_about_memory_) verdict_.memory->predicted = limited->predicted;
  if (is_since_baseline_ && !is_about_memory_) before_ = Seconds(limited->predicted);

  constexpr std::int64_t kFewestReports = 8;
  std::vector<double> times, steps;
  for (const StepInterval& interval : run.times.intervals) {
    if (interval.kind != StepInterval::Kind::kTraining || interval.last_step < first_step ||
        interval.step_time <= Seconds(0))
      continue;
    times.push_back(interval.step_time.value());
    steps.push_back(interval.steps);
  }
  if (std::ssize(times) >= kFewestReports) {
    spread_ = natural_log(percentile(times, 0.9) / percentile(times, 0.1));
    steps_per_report_ = std::max(median(steps), 1.0);
  } else if (times.empty() && measured.step_time_p10 > Seconds(0) &&
             measured.step_time_p90 >= measured.step_time_p10) {
    spread_ = natural_log(measured.step_time_p90 / measured.step_time_p10);
  }
}

double Discrepancy::ratio() const {
  if (verdict_.out_of_memory) return std::max(judged().ratio(), 1.0);
  return before_ ? step_ / *before_ : judged().ratio();
}

double Discrepancy::least_ratio() const {
  if (before_) return ratio();
  const JudgedValue& value = judged();
  return value.measured / std::clamp(value.measured, value.low, value.high);
}

double Discrepancy::ratio_under(const Hypothesis& hypothesis, const StepState& healthy) const {
  if (!is_about_memory_) return exponential(hypothesis.effect);
  return hypothesis.state.memory(verdict_.memory_kind) / healthy.memory(verdict_.memory_kind);
}

double Discrepancy::relevance_of(const CauseKind& cause, const CauseForm& form) const {
  // Severities above 1 add time or memory, and those below 1 save it.
  if (is_outside() && (form.severities.points.back().factor - 1) * (ratio() - 1) < 0) return 0;
  // An error of the prediction is the same in the baseline.
  if (is_since_baseline_ && cause.scope == CauseScope::kPrediction) return 0;
  // A severity that is shown as a rate changes only a speed.
  if (is_about_memory_) return form.shown == CauseForm::Shown::kFactor ? 1 : 0;
  if (cause.is_of_memory) return 0;
  if (!before_ || is_since_baseline_) return 1;
  // Settings seldom change during a run, as in a batch size ramp, and the prediction never does.
  constexpr double kSettingChanges = 0.03;
  if (cause.scope == CauseScope::kPrediction) return 0;
  return cause.scope == CauseScope::kSettings ? kSettingChanges : 1;
}

bool Discrepancy::is_explained_by(const Hypothesis& hypothesis, const StepState& healthy) const {
  if (!hypothesis.form->change && !hypothesis.form->finish) return true;
  constexpr double kLeastEffect = 0.03, kLeastShare = 0.25;
  const double effect = natural_log(ratio_under(hypothesis, healthy)), gap = natural_log(ratio());
  if (!is_outside()) return std::abs(effect) >= kLeastEffect;
  return (gap < 0 ? -effect : effect) >=
         std::max(kLeastEffect, kLeastShare * std::min(std::abs(gap), 1.0));
}

double Discrepancy::memory_likelihood(const StepState& faulty, const StepState& healthy) const {
  if (healthy.capacity == 0) return 1;
  if (verdict_.out_of_memory) return 1 - chance_of_fitting(faulty);
  // A fault in the allocator's cache does not make a job fail, because the cache can be released.
  const double fits = chance_of_fitting(faulty.allocated == healthy.allocated ? healthy : faulty);
  if (!verdict_.memory || verdict_.partial_memory != PartialMemory::kNo) return fits;
  constexpr double kLeastSigma = 0.04;
  const JudgedValue& memory = *verdict_.memory;
  const MemoryKind kind = verdict_.memory_kind;
  const double usual =
      kind == MemoryKind::kUnstated ? std::sqrt(memory.low * memory.high) : memory.predicted;
  const double expected = usual * faulty.memory(kind) / healthy.memory(kind);
  const double sigma =
      std::max(natural_log(memory.high / memory.low) / (2 * kSigmasOf90Percent), kLeastSigma);
  // A measured peak already says that the run fits, which must not count twice.
  return (kind == MemoryKind::kStatic ? fits : 1) *
         heavy_tailed_density(natural_log(memory.measured / expected) / sigma);
}

double Discrepancy::expected_spread(double added) const {
  // These spreads of healthy runs are assumed. The mean of several steps varies less than one step,
  // except for a slow drift.
  constexpr double kDrift = 0.025, kOfUnevenSteps = 0.2;
  const bool is_uneven = run_.report.facts->microbatches_differ || runs_on_cpus(run_.scenario);
  const double own = is_uneven ? kOfUnevenSteps : 0;
  return std::sqrt(kDrift * kDrift + (own * own + added * added) / steps_per_report_);
}

void Discrepancy::add_log_readings(std::vector<SymptomReading>& readings) const {
  const RunTimes& times = run_.times;
  const StepFacts& facts = *run_.report.facts;
  const auto add = [&](const Symptom& symptom, double value) {
    readings.push_back({&symptom, value, run_.name});
  };
  if (spread_ && verdict_.time) add(symptoms::kSpread, *spread_);
  // The log's other figures are means over the whole run, and do not describe its slow part.
  if (before_ && !is_since_baseline_) return;
  if (times.data_wait && verdict_.time)
    add(symptoms::kDataWait, std::min(*times.data_wait / step_, 1.0));
  if (times.samples_per_step > 0 && facts.samples > 0)
    add(symptoms::kSamples, times.samples_per_step);
  if (times.tokens_per_step > 0 && facts.counts_tokens() && facts.tokens > 0)
    add(symptoms::kTokens, times.tokens_per_step);
}

}  // namespace stepcast
