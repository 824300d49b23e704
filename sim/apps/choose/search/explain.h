// Sensitivity analysis: how the step time responds to each speed parameter, varied one at a time. A
// speed parameter (Rate) is a compute throughput, a bandwidth or an inverse latency.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/choose/advice/advice.h"
#include "sim/base/answer/answer.h"
#include "sim/predict/result/step_report.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// How the step time depends on one speed parameter. Workers return it as bytes.
struct Sensitivity {
  /// The elasticity of the step time T with respect to this speed parameter x:
  ///
  ///   (ln T(1.1 x) - ln T(x / 1.1)) / (2 ln 1.1)
  ///
  /// A value of -0.5 means that raising x by 2 % shortens the step by 1 %. Doubling every speed
  /// would halve the step, so the elasticities should sum to -1. Explanation::other holds any
  /// remainder.
  double elasticity = 0;
  double sigma = 0;  ///< relative standard deviation of the speed parameter
  /// The expected step times with the parameter at the fast and the slow end of its 90 % interval.
  Seconds fast, slow;
  Seconds simulated_fast{}, simulated_slow{};
  /// The factor by which the parameter was scaled to obtain the step time `slow`.
  double slowest_rate = 1;
  double gain = 0;  ///< relative step-time change if the parameter is 10 % higher
};

struct InputEffect : Sensitivity {
  std::string_view name;  ///< the name of the varied parameter, such as "matrix products"
  /// If this parameter is a bandwidth that applies to several types of network links, holds one
  /// entry per type: the effect on the step time of scaling only that type's bandwidth.
  std::vector<InputEffect> links = {};
};

struct Explanation {
  Seconds step_time;  ///< the expected step time
  /// The effect of each speed parameter, sorted by the range of step times that its uncertainty
  /// causes (slow - fast), largest first.
  std::vector<InputEffect> inputs;
  /// The elasticity that `inputs` do not explain. All elasticities should sum to -1, so this is -1
  /// minus the sum of those in `inputs`.
  double other = 0;
  Report report = {};
  std::optional<Advice> advice = {};  ///< suggested edits; only for a captured training script
};

/// Returns the sensitivity of the scenario's step time to each throughput, bandwidth and latency.
/// Simulates in worker processes (map_in_workers()). Throws the errors of predict().
Explanation explain(const Scenario& scenario, const AdviceOptions& options = {});

/// A row of the table that shows the sensitivity of the step time to each throughput, bandwidth and
/// latency.
struct ExplanationRow {
  std::string label;
  /// True if the row is for one type of network link. Such a row is indented under the row of the
  /// bandwidth parameter that applies to these links.
  bool is_link = false;
  const InputEffect* effect = nullptr;
};
/// Returns the rows of the sensitivity table, one for each throughput, bandwidth or latency. If a
/// bandwidth applies to several types of network links, its row is followed by one row per type.
/// The rows point into `explanation`.
std::vector<ExplanationRow> explanation_rows(const Explanation& explanation);

/// Returns the throughput, bandwidth or latency to which the step time is most sensitive. If that
/// is a bandwidth whose effect comes mostly from one type of network link, returns the entry of
/// that link type.
const InputEffect& bottleneck_of(const Explanation& explanation);

/// Returns a sentence that names the bottleneck, such as "Bound by GEMMs: a 10 % speedup there
/// makes the step 6.3 % shorter." If another resource is close to becoming the bottleneck
/// (close_limit_of()), the text names that too.
std::string bound_by_text(const Explanation& explanation);
/// Returns a speed parameter that is not the bottleneck but could become one, or null. Each
/// parameter is evaluated at the slow end of its uncertainty interval. It qualifies if the step
/// then grows by at least 5 % more than a linear extrapolation predicts. For the parameter whose
/// uncertainty affects the step time most, a total growth of 5 % is enough.
const InputEffect* close_limit_of(const Explanation& explanation);

/// Returns the answer of `stepcast explain`, whose document has a placeholder for the chart
/// "tornado". The arguments must outlive it.
Answer explanation_answer(const Scenario& scenario, const Explanation& explanation);

}  // namespace stepcast
