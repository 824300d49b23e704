// The rates (throughputs, bandwidths, inverse latencies) that determine the step time. Each can be
// scaled alone.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "sim/program/job.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The component that a throughput, bandwidth or latency belongs to. It applies to both of two
/// compared scenarios only if they share that component.
enum class RateOf : std::uint8_t { kKernels, kNetwork, kHost };

/// A throughput, bandwidth or inverse latency that sensitivity analysis can scale. With several
/// device types, it is scaled on all of them.
struct Rate {
  std::string_view name;  ///< "matrix products"
  RateOf of;
  void (*scale)(StackProfile&, NetworkProfile&, double factor);
  double (*sigma)(const Scenario&);  ///< relative standard deviation
};
std::span<const Rate> rates();

/// Returns the step time with the throughput or bandwidth `rate` multiplied by `factor`. Throws
/// what predict() throws.
Seconds step_with(Scenario scenario, const Job& job, const Rate& rate, double factor);

}  // namespace stepcast
