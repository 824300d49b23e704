// What there is to explain about a run, and what its own log says besides the step time.
#pragma once

#include <optional>
#include <vector>

#include "sim/apps/judge/verdict/causes/hypotheses.h"
#include "sim/apps/judge/verdict/causes/symptoms.h"
#include "sim/apps/judge/verdict/measured_run.h"

namespace stepcast {

class Discrepancy {
 public:
  /// `run` must outlive this object, and have a verdict on its time or its memory. `checked` is its
  /// verdict in a check, or empty.
  Discrepancy(const MeasuredRun& run, const Verdict& checked);

  /// Returns the step time, after the slowdown if one begins midway; 0 if the run was not timed.
  Seconds step() const { return step_; }
  /// Returns the step time before a slowdown that begins midway, or that of the baseline.
  std::optional<Seconds> before() const { return before_; }
  bool is_about_memory() const { return is_about_memory_; }
  bool is_since_baseline() const { return is_since_baseline_; }
  /// Returns whether the run is outside its interval or its limits, is slow, or slows down.
  bool is_outside() const { return before_ || is_beyond_limits_ || !verdict_.is_as_predicted(); }
  /// Returns the factor to explain, of the time or of the memory.
  double ratio() const;
  /// Returns the factor that a fault must reach to bring the run into its interval.
  double least_ratio() const;
  /// Returns the factor by which `hypothesis` changes that time or memory.
  double ratio_under(const Hypothesis& hypothesis, const StepState& healthy) const;

  /// Returns the factor on the prior of `cause`, which is 0 if it need not be simulated.
  double relevance_of(const CauseKind& cause, const CauseForm& form) const;
  /// Returns whether `hypothesis` accounts for a real part of ratio(). Other faults may exist, but
  /// are not the cause.
  bool is_explained_by(const Hypothesis& hypothesis, const StepState& healthy) const;

  /// Returns the likelihood of the measured memory, and of the run's fitting or running out of it.
  double memory_likelihood(const StepState& faulty, const StepState& healthy) const;
  /// Returns the ln(p90 / p10) that the log would show if a fault adds `added` to single steps.
  double expected_spread(double added) const;
  /// Appends the spread, the wait for data and the batch, as far as the log has them.
  void add_log_readings(std::vector<SymptomReading>& readings) const;

 private:
  const JudgedValue& judged() const { return is_about_memory_ ? *verdict_.memory : *verdict_.time; }

  const MeasuredRun& run_;
  Verdict verdict_;
  Seconds step_{0};
  std::optional<Seconds> before_;
  std::optional<double> spread_;
  double steps_per_report_ = 1;
  bool is_about_memory_ = false, is_beyond_limits_ = false, is_since_baseline_ = false;
};

}  // namespace stepcast
