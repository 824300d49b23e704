// The terms whose sum is the error of a simulation, ln(measured / simulated). Each is an unknown
// constant times a weight that follows from the regime, such as the share of the step that the
// constant affects.
//
// This is a first-order expansion: if work that takes the fraction w of a step is slower by the
// fraction c, the error is ln(1 + w c), or about w c.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "sim/evidence/observation.h"

namespace stepcast {

/// The set of runs that share one value of an error term's unknown constant. The first three scopes
/// include runs of different teams.
enum class ErrorScope : std::uint8_t {
  kAll,
  kFramework,
  kGpu,
  kTeam,
  kSetup,    ///< one team, framework and GPU
  kCluster,  ///< one team and cluster
  kNearby,   ///< One team's runs have similar values, the more so the closer their regimes are.
  /// Like kNearby, but compares only the layers as one GPU runs them, whatever the size of the job
  /// (RegimePoint::layer_distance_to()).
  kLayer,
  kRun,  ///< Only runs with almost the same regime have the same value.
};

/// The source of an error term: the component whose real speed is unknown until the user measures
/// it.
enum class Unknown : std::uint8_t { kKernels, kNode, kNetwork, kCpu, kExperts };
inline constexpr std::string_view kUnknownNames[] = {"kernels", "node", "network", "cpu",
                                                     "experts"};

struct ErrorTerm {
  std::string_view name;
  ErrorScope scope;
  Unknown unknown;
  double prior_sigma;  ///< the standard deviation of the constant before the fit to the runs
  double (*weight)(const Regime&);

  bool is_shared() const { return scope < ErrorScope::kTeam; }
};

/// A part of the step that may be several times as slow as simulated on a user's cluster, as when
/// NCCL falls back to sockets. The linear error terms cannot represent so large an effect.
struct Slowdown {
  Unknown unknown;
  double largest_factor;
  /// Returns the factor on the step time if the part takes `factor` times as long.
  double (*step_factor)(const Regime&, double factor);
};

/// Returns the relative change of the step time for a relative change of the rates of `unknown`, as
/// the terms assume it.
double exposure_to(Unknown unknown, const Regime& regime);

std::span<const Slowdown> time_slowdowns();
std::span<const ErrorTerm> time_error_terms();
std::span<const ErrorTerm> memory_error_terms();

}  // namespace stepcast
