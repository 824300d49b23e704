// What measured runs say about a simulation: the factor by which a real run is expected to differ,
// its range, and the run that is nearest. tools/manual/evidence.md describes the method.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "sim/evidence/error_scales.h"
#include "sim/evidence/error_terms.h"
#include "sim/evidence/observation.h"

namespace stepcast {

/// A measured run supports a prediction up to this distance (RegimePoint). It is a tuning choice.
inline constexpr double kNearRunDistance = 1.5;
/// At or above these utilizations, the inter-node network and the CPU are reported as close to
/// being the bottleneck. Both thresholds are tuning choices.
inline constexpr double kCloseNetworkLoad = 0.5, kCloseCpuLoad = 0.8;

/// The distribution of the ratio measured / simulated, for a step time or a memory size.
struct Correction {
  double factor = 1;  ///< the median
  double sigma = 0;   ///< the standard deviation of the ratio's logarithm
  Percentiles range = {1, 1, 1, 1};

  /// Returns the percentile with the standard score `score`. Between and beyond the median and the
  /// figures of `range`, its logarithm is linear in the score.
  double at(double score) const;
};

/// The part of a step time's uncertainty that one kind of measurement would remove.
struct UnknownPart {
  Unknown unknown;
  double sigma = 0;   ///< The squares of all parts add up to at most that of the step's sigma.
  double factor = 1;  ///< the correction of the step time that the user's runs attribute to it
};

struct Evidence {
  Correction time;
  std::vector<UnknownPart> unknowns;  ///< sorted by sigma, the largest first
  std::int64_t own_runs = 0;          ///< the user's runs that have a step time
  /// The most similar run with a measured step time, published or the user's. With
  /// Regime::is_calibrated, only the user's runs are considered.
  std::optional<Observation> nearest;
  double distance = 0;
  bool nearest_is_own = false;

  bool has_near_run() const { return nearest && distance <= kNearRunDistance; }
};

/// Returns the published runs and the scales that are compiled into the program.
std::span<const Observation> shipped_runs();
const ErrorScales& shipped_error_scales();

/// Weighs the published runs and the user's runs `own`. If `regime` or one of `own` is itself a
/// shipped run, the published runs of its team are left out, so that no run vouches for itself.
/// `planned` are runs that are yet to be measured: they narrow the range, but do not move it.
Evidence weigh_evidence(const Regime& regime, std::span<const Observation> own,
                        std::span<const Regime> planned = {});

/// Returns the correction of reserved memory. Only the user's runs change its expected value.
Correction memory_correction(const Regime& regime, std::span<const Observation> own);

/// Returns the relative standard deviation of the rates that belong to `unknown`, such as the
/// network's bandwidths, after the runs that gave `evidence`.
double sigma_of_rates(Unknown unknown, const Regime& regime, const Evidence& evidence);

/// Returns kNetwork or kCpu if that resource is close to being the bottleneck in `regime`, and
/// otherwise nothing.
std::optional<Unknown> close_limit(const Regime& regime);

/// A plan ties with the best one if it has at least this probability of really being better.
/// The threshold is a convention.
inline constexpr double kTiedFrom = 0.1;

/// Returns the probability that a run in `other` is really better than one in `best`, if its
/// expected time or cost is `ratio` times as high. It is Phi(-ln(ratio) / s), where Phi is the
/// normal CDF and s the sigma of the difference of their errors. Errors that both share cancel.
double chance_of_better(const Regime& best, const Regime& other, double ratio,
                        std::span<const Observation> own = {});

}  // namespace stepcast
