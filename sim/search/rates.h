// The rates (throughputs, bandwidths, inverse latencies) that determine the step time. Each can be
// scaled alone.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/evidence/error_terms.h"
#include "sim/program/job.h"
#include "sim/scenario/scenario.h"
#include "sim/topology/fabric.h"

namespace stepcast {

/// The names of the two rates that scale all links inside nodes, and all links between them.
inline constexpr std::string_view kInsideNodes = "bandwidth inside nodes";
inline constexpr std::string_view kBetweenNodes = "bandwidth between nodes";

/// A throughput, bandwidth or inverse latency that sensitivity analysis can scale. With several
/// device types, it is scaled on all of them.
struct Rate {
  std::string_view name;  ///< as in JSON: "matrix products"
  Unknown of;             ///< the part of the error model that says how uncertain it is
  void (*scale)(Scenario&, double factor);
  /// An optional callback that returns whether this throughput, bandwidth or latency exists in a
  /// scenario, given the scenario's network (Fabric). If it is null, the rate exists in every
  /// scenario.
  bool (*exists)(const Scenario&, const Fabric&) = nullptr;
  /// If this rate is the bandwidth of one type of network link: the name of the broader rate that
  /// scales this type together with others. Otherwise it is empty.
  std::string_view part_of = {};
};
/// Returns all throughputs, bandwidths and inverse latencies that sensitivity analysis can scale.
/// The bandwidth of a single link type follows the broader rate that includes it.
std::span<const Rate> rates();
/// Returns the throughputs, bandwidths and inverse latencies that exist in `scenario` and that
/// sensitivity analysis can scale.
std::vector<Rate> rates_of(const Scenario& scenario);

/// Returns the display label of the throughput, bandwidth or latency whose JSON name is `name`:
/// "GEMMs" for "matrix products".
std::string rate_label(std::string_view name);

/// Returns the simulated step time with `rate` multiplied by `factor`, without any wait for the
/// data loader. Throws what predict() throws.
Seconds step_with(Scenario scenario, const Job& job, const Rate& rate, double factor);

}  // namespace stepcast
