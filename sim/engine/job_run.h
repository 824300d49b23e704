// One simulation from end to end, with the choices that tests make differently. simulate() is the
// way in for everybody else.
#pragma once

#include <map>

#include "sim/engine/compile.h"
#include "sim/engine/prepared_job.h"
#include "sim/network/flow_solver.h"

namespace stepcast {

/// How to compute: results do not depend on it, up to rounding.
struct EngineChoices {
  CompileOptions compile;
  /// For channels that meet nobody; false: they are flows too. A prepared job has chosen already.
  bool closed_forms = true;
  bool with_account =
      true;  ///< false: times by cause and spans are left out in spite of the options
  FlowSolver* solver = nullptr;  ///< null, or at message fidelity: SimGrid's
  /// Evaluates collectives in joint maps (rank_walk.h) where no times by cause are asked for.
  bool joint_maps = false;
  /// Omits most of a long steady state, which may change times slightly (steady_state.h).
  bool extrapolates = true;
  /// If set, a run adds the calls that it has simulated, relative to those of the whole step.
  double* simulated_share = nullptr;
  /// The one choice that is meant to change results: how lucky the hash of a fabric with hashed
  /// cables is.
  HashOutcome hash = HashOutcome::kMean;
};

/// As Simulator::run(). Throws PostedTooLate (meetings.h) when `choices` join lanes that must be
/// apart.
Simulation run_job(const PreparedJob& job, const JobCosts& costs, const EngineChoices& choices);
/// The same, with lanes of their own where joined ones won't do. Whether they do depends on the
/// costs, so every run tries anew: results must not depend on the runs before.
Simulation run_job_in_lanes(const PreparedJob& job, const JobCosts& costs, EngineChoices choices);
/// Returns the step time of simulate() up to rounding. It uses joint maps, which are several times
/// faster where tensor-parallel ranks cannot be folded.
Seconds step_time_by_joint_maps(const Job& job, const Fabric& fabric, const JobCosts& costs,
                                const SimulateOptions& options);
/// Step times of one job with fixed costs and options, by all that an ECMP seed can change in them.
using TimesByRoutes = std::map<std::vector<std::uint64_t>, Seconds>;
/// Returns step_time_by_joint_maps() for the ECMP seed of `fabric`. Seeds whose routes differ only
/// in links that are never the bottleneck (ample_links.h) share one simulation through `known`.
Seconds step_time_of_seed(const Job& job, const Fabric& fabric, const JobCosts& costs,
                          const SimulateOptions& options, TimesByRoutes& known);
/// Returns simulate()'s result, with the range of step times over the hash seeds of a fabric with
/// hashed cables.
Simulation simulate_with_hash_range(const Job& job, const Fabric& fabric, const JobCosts& costs,
                                    const SimulateOptions& options);
/// Returns find_peak_demand() (populations.h) of the job that simulate() would run.
std::vector<double> peak_demand(const Job& job, const Fabric& fabric, const JobCosts& costs,
                                const SimulateOptions& options);
/// Throws what run_job() would throw, and starts no clock.
void check_job(const PreparedJob& job, const JobCosts& costs);
/// As simulate().
Simulation run_job(const Job& job, const Fabric& fabric, const JobCosts& costs,
                   const SimulateOptions& options, const EngineChoices& choices);

}  // namespace stepcast
