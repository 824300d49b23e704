// The rates (throughputs, bandwidths, inverse latencies) that determine the step time. Each can be
// scaled alone.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "sim/program/job.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The component that two scenarios must share for a rate to apply to both.
enum class RateOf : std::uint8_t { kKernels, kNetwork, kHost };

/// A scalable rate. With several device types, it is scaled on all of them.
struct Rate {
  std::string_view name;  ///< "matrix products"
  RateOf of;
  void (*scale)(StackProfile&, NetworkProfile&, double factor);
  double (*sigma)(const Scenario&);  ///< relative standard deviation
};
std::span<const Rate> rates();

/// Returns the step time with the rate multiplied by `factor`. Throws what predict() throws.
Seconds step_with(Scenario scenario, const Job& job, const Rate& rate, double factor);

}  // namespace stepcast
