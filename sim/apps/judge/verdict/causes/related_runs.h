// Weighs hypotheses by step times: those of the run, and of related runs that share some of the
// prediction's error and may share the fault.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "sim/apps/judge/verdict/causes/hypotheses.h"
#include "sim/apps/judge/verdict/measured_run.h"

namespace stepcast {

class StepTimeEvidence {
 public:
  /// `step` is the step time to explain. `before` is that of the same run before a slowdown began.
  /// `run` must outlive this object.
  StepTimeEvidence(const MeasuredRun& run, Seconds step, std::optional<Seconds> before);

  /// Adds the few runs of `all` that say most about the run, and returns them. `hypotheses` must
  /// have their chances so far, because only the plausible ones are simulated on those runs.
  std::vector<const MeasuredRun*> add_related(const MeasuredRuns& all,
                                              std::span<const Hypothesis> hypotheses);

  /// Returns the joint density of the step times, up to a constant. `index` is the place of
  /// `hypothesis` among those that add_related() got.
  double likelihood(const Hypothesis& hypothesis, std::size_t index) const;

 private:
  struct Timed {
    const MeasuredRun* run;
    double error;                 ///< ln(measured / predicted)
    std::vector<double> effects;  ///< the Hypothesis::effect on this run; empty for the same job
  };
  void add(const MeasuredRun& run, Seconds step, std::vector<double> effects = {});
  double chance_of_sharing(const Timed& other, CauseScope scope) const;

  std::vector<Timed> runs_;                      ///< the run to explain comes first
  std::vector<std::vector<double>> covariance_;  ///< the lower triangle, for the errors of `runs_`
};

/// Returns `scenario` on `gpus` GPUs with the same work per GPU, or nothing if that takes more than
/// removing data-parallel replicas.
std::optional<Scenario> with_fewer_replicas(const Scenario& scenario, std::int64_t gpus);

/// Predicts how long `smaller` takes relative to the job, and stores that in `field` of `healthy`
/// and of each hypothesis.
void add_smaller_job(const Scenario& smaller, double StepState::*field, StepState& healthy,
                     std::span<Hypothesis> hypotheses);

}  // namespace stepcast
