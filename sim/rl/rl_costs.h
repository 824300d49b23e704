// The costs that RL software adds to the simulated work, and the errors that remain.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "sim/base/json_fields.h"
#include "sim/base/json_writer.h"
#include "sim/generation/decoder.h"

namespace stepcast {

/// Times are in seconds, and bandwidths in bytes per second. rl_constants() describes each.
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
  /// The standard deviation of ln(value) around `prior` in the fit. It is 0 for a value that is
  /// computed from the fit's errors instead.
  double sigma;
  std::string_view description;
};

std::span<const RlConstant> rl_constants();

/// Returns the shipped costs. If they were fitted to the source `without`, returns those of the fit
/// that left it out.
RlCosts shipped_rl_costs(const std::string& without = "");

/// Replaces the values of `costs` that the object `value` has.
void read_rl_costs(const JsonValue& value, Problems& problems, RlCosts& costs);
/// Writes an object with four significant digits of each value.
void write_rl_costs(JsonWriter& json, const RlCosts& costs, JsonWriter::Layout layout);

}  // namespace stepcast
