// Defines the terms whose sum models the error of a simulation, ln(measured / simulated). Each term
// is an unknown constant times a weight. The weight is computed from the run's properties (Regime);
// for example, it may be the fraction of the step spent in GEMMs.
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
  kSetup,    ///< the runs of one team with the same framework and GPU model
  kCluster,  ///< the runs of one team on the same cluster
  /// The constant varies between one team's runs, with a correlation that decays with the distance
  /// between their configurations (RegimePoint::distance_to()).
  kNearby,
  /// Like kNearby, but the distance considers only how one GPU executes a layer, and ignores the
  /// size of the job (RegimePoint::layer_distance_to()).
  kLayer,
  kRun,  ///< the runs of one team with almost identical configurations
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

/// Returns the sensitivity of the step time to the component `unknown`, as the error terms model
/// it. If the component is 1 % slower, the step is longer by this many percent.
double exposure_to(Unknown unknown, const Regime& regime);

std::span<const Slowdown> time_slowdowns();
std::span<const ErrorTerm> time_error_terms();
std::span<const ErrorTerm> memory_error_terms();

}  // namespace stepcast
