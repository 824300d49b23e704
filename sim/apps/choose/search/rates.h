// Lists the speed parameters (compute throughputs, bandwidths and inverse latencies) that determine
// the step time. Sensitivity analysis scales them one at a time.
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

/// The names of the parameters that scale the bandwidth of all intra-node links and of all
/// inter-node links.
inline constexpr std::string_view kInsideNodes = "bandwidth inside nodes";
inline constexpr std::string_view kBetweenNodes = "bandwidth between nodes";

/// A throughput, bandwidth or inverse latency that sensitivity analysis can scale. With several
/// device types, it is scaled on all of them.
struct Rate {
  std::string_view name;  ///< the name in JSON output, such as "matrix products"
  /// The source of prediction error, such as kKernels, whose uncertainty applies to this parameter.
  Unknown of;
  void (*scale)(Scenario&, double factor);
  /// An optional callback that returns whether this throughput, bandwidth or latency exists in a
  /// scenario, given the scenario's network (Fabric). If it is null, the rate exists in every
  /// scenario.
  bool (*exists)(const Scenario&, const Fabric&) = nullptr;
  /// For the bandwidth of one link type, the name of the aggregate bandwidth that includes it:
  /// kInsideNodes or kBetweenNodes. Empty for all other parameters.
  std::string_view part_of = {};
};
/// Returns all throughputs, bandwidths and inverse latencies that sensitivity analysis can scale.
/// The entries for single link types come directly after the aggregate bandwidth that includes
/// them.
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
