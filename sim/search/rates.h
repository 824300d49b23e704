// The rates (throughputs, bandwidths, inverse latencies) that determine the step time. Each can be
// scaled alone.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/program/job.h"
#include "sim/scenario/scenario.h"
#include "sim/topology/fabric.h"

namespace stepcast {

/// The component that a throughput, bandwidth or latency belongs to. It applies to both of two
/// compared scenarios only if they share that component.
enum class RateOf : std::uint8_t { kKernels, kNetwork, kHost };

/// A throughput, bandwidth or inverse latency that sensitivity analysis can scale. With several
/// device types, it is scaled on all of them.
struct Rate {
  std::string_view name;  ///< as in JSON: "matrix products"
  RateOf of;
  void (*scale)(Scenario&, double factor);
  /// Returns whether the scenario, whose links are those of the fabric, has this rate. Null: every
  /// scenario has it.
  bool (*exists)(const Scenario&, const Fabric&) = nullptr;
  /// For one kind of link: the name of the rate that scales it together with others. Otherwise
  /// empty.
  std::string_view part_of = {};
};
/// Returns all rates. Each kind of link follows the rate that it is a part of.
std::span<const Rate> rates();
/// Returns the rates that `scenario` has.
std::vector<Rate> rates_of(const Scenario& scenario);

/// Returns the relative standard deviation of `rate`.
double sigma_of(const Rate& rate, const Scenario& scenario);
/// Returns what text and pages call the rate with this name: "GEMMs" for "matrix products".
std::string rate_label(std::string_view name);

/// Returns the step time with the throughput or bandwidth `rate` multiplied by `factor`. Throws
/// what predict() throws.
Seconds step_with(Scenario scenario, const Job& job, const Rate& rate, double factor);

}  // namespace stepcast
