// Sensitivity analysis: how the step time responds to each rate (a throughput, bandwidth or inverse
// latency), varied one at a time.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/advice/advice.h"
#include "sim/base/document/document.h"
#include "sim/predict/result/step_report.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct InputEffect {
  std::string_view name;  ///< name of the varied throughput: "matrix products"
  /// Elasticity of the step time T in the rate x: (ln T(1.1 x) - ln T(x / 1.1)) / (2 ln 1.1). At
  /// -0.5, the step gains half as much as the rate. The elasticities sum to -1, since doubling
  /// every rate halves the step; any remainder is not attributed to an input.
  double elasticity = 0;
  double sigma = 0;    ///< relative standard deviation of the rate
  Seconds fast, slow;  ///< expected step times at the ends of the rate's 90 % interval
  Seconds simulated_fast{}, simulated_slow{};
  double slowest_rate = 1;  ///< the factor on the rate that gives `slow`
  double gain = 0;          ///< relative change of the step time when the rate is 10 % higher
  /// If this input is a bandwidth that covers several types of network links: the effect on the
  /// step time of scaling each type alone.
  std::vector<InputEffect> links = {};
};

struct Explanation {
  Seconds step_time;                ///< the expected step time
  std::vector<InputEffect> inputs;  ///< sorted by step-time interval, widest first
  double other = 0;                 ///< unattributed elasticity: -1 minus those of `inputs`
  Report report = {};
  std::optional<Advice> advice = {};  ///< for a captured script
};

/// Returns the sensitivity of the scenario's step time to each throughput, bandwidth and latency.
/// Throws the errors of predict().
Explanation explain(const Scenario& scenario, const AdviceOptions& options = {});

/// A row of the table that shows the sensitivity of the step time to each throughput, bandwidth and
/// latency.
struct ExplanationRow {
  std::string label;
  /// The row is one link type, indented under the bandwidth that includes it.
  bool is_link = false;
  const InputEffect* effect = nullptr;
};
/// Returns the rows of the sensitivity table: one for each throughput, bandwidth or latency,
/// followed by one for each type of network link that it covers. The rows point into `explanation`.
std::vector<ExplanationRow> explanation_rows(const Explanation& explanation);

/// Returns the throughput, bandwidth or latency to which the step time is most sensitive. If that
/// is a bandwidth whose effect comes mostly from one type of network link, returns the entry of
/// that link type.
const InputEffect& bottleneck_of(const Explanation& explanation);

/// Formats a relative change of the step time: "-6.3 %".
std::string gain_text(double gain);
/// Converts an elasticity (d ln step time / d ln rate) to the relative change of the step time that
/// a 10 % higher rate causes. It is used for the elasticity that no input accounts for.
double gain_of(double elasticity);
/// Returns a sentence that names the bottleneck: "Bound by GEMMs: a 10 % speedup there makes the
/// step 6.3 % shorter." It also names the result of close_limit_of(), if any.
std::string bound_by_text(const Explanation& explanation);
/// Returns a rate that is not the bottleneck but could become one, or null. At the slow end of its
/// interval, such a rate lengthens the step by at least 5 % more than its elasticity predicts. For
/// the rate with the widest effect, 5 % in total suffices.
const InputEffect* close_limit_of(const Explanation& explanation);
/// Returns a sentence on how much the rate of close_limit_of() could lengthen the step, or "".
std::string limit_text(const Explanation& explanation);

/// Returns the report of `stepcast explain`, which includes the chart "tornado".
Document explanation_document(const Scenario& scenario, const Explanation& explanation,
                              Detail detail);
std::string explanation_json(const Scenario& scenario, const Explanation& explanation);

}  // namespace stepcast
