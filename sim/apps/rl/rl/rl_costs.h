// Fitted constants for RL predictions: the overheads that RL frameworks add to the simulated work,
// and the statistics of the remaining prediction error.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "sim/apps/rl/generation/decoder.h"
#include "sim/base/json_fields.h"
#include "sim/base/json_writer.h"

namespace stepcast {

/// The overheads of RL frameworks and the error statistics, fitted to measured RL runs. Times are
/// in seconds, and bandwidths in bytes per second. kRlConstants in rl_costs.cpp describes each
/// field.
struct RlCosts : EngineCosts {
  double rollout = 0, rollout_token = 0;
  double update_factor = 0, forward_factor = 0, update_microbatch = 0, forward_microbatch = 0;
  double pass = 0, pass_token = 0;
  double offload_bandwidth = 0, reference_bandwidth = 0, sync = 0, sync_bandwidth = 0;
  double sync_sigma = 0, generation_sigma = 0, forward_sigma = 0, update_sigma = 0;
  double phase_correlation = 0, run_correlation = 0;
};

struct RlConstant {
  std::string_view key;
  double RlCosts::*member;
  double prior;
  /// The standard deviation of the prior distribution of ln(value). It is 0 for a constant that is
  /// not fitted but computed from the fit's residuals.
  double sigma;
  std::string_view description;
};

std::span<const RlConstant> rl_constants();

/// Returns the fitted constants that ship with stepcast. If `without` names one of the fit's data
/// sources, returns the constants of a fit with that source held out.
RlCosts shipped_rl_costs(const std::string& without = "");

/// Overrides the fields of `costs` that the JSON object `value` specifies, and leaves the other
/// fields unchanged.
void read_rl_costs(const JsonValue& value, Problems& problems, RlCosts& costs);
/// Writes `costs` as a JSON object, rounded to four significant digits.
void write_rl_costs(JsonWriter& json, const RlCosts& costs, JsonWriter::Layout layout);

}  // namespace stepcast
