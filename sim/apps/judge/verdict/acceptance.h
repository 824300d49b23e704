// The check of --fail-if: it compares runs with fixed limits around their prediction or baseline.
#pragma once

#include <span>
#include <string>

#include "sim/report/verdict.h"

namespace stepcast {

/// The figures of an earlier run of the same job, which the user has saved. Each is 0 if unknown.
struct Baseline {
  Seconds step_time{0};
  Bytes memory{0};  ///< of the kind that the later run has measured

  /// Adds another earlier run. The lowest figures count, so that a bad run excuses no later one.
  void add(const Baseline& other);
};

/// Returns the baseline that the stack of `scenario` has stored for its job. `simulated` is the
/// job's prediction without the user's runs, and `inputs` its Observation::inputs.
Baseline stored_baseline(const Scenario& scenario, const Report& simulated,
                         const std::string& inputs);

inline bool has_comparable_memory(const Verdict& verdict) {
  return verdict.memory && verdict.partial_memory == PartialMemory::kNo;
}

struct Acceptance {
  /// The deviations that fail a run.
  bool slower = false, faster = false, more_memory = false, less_memory = false;
  /// Whether every log must give a peak memory. `outside` checks only the peaks that logs give.
  bool needs_memory = false;
  /// The allowed relative deviation. It does not follow the prediction's interval, because less
  /// knowledge of a job must not loosen its check.
  double tolerance = 0.25;

  bool is_given() const { return slower || faster || more_memory || less_memory; }
  /// Returns `verdict` with the check's limits in place of its intervals, if a check is given.
  Verdict applied_to(Verdict verdict, const Baseline& baseline = {}) const;
  /// Returns the figure of the applied_to() `verdict` that fails, as a verdict of its own.
  std::optional<Verdict> failed_figure(const Verdict& verdict) const;
};

struct CheckedVerdict {
  std::string name;
  Verdict verdict = {};      ///< from Acceptance::applied_to()
  std::string failure = {};  ///< why the run fails whatever its figures are, or empty
};

/// Returns why `run` fails, or "" if it passes.
std::string failure_of(const CheckedVerdict& run, const Acceptance& acceptance);

/// Judges `runs`, whose first one is the subject of the answer. Throws Error(kUsage) if none fails
/// and none has a figure that `acceptance` checks, because such a check could never fail.
Judgement judge(std::span<const CheckedVerdict> runs, const Acceptance& acceptance);

}  // namespace stepcast
