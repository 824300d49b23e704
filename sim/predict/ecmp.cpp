#include "sim/predict/ecmp.h"

#include "sim/engine/job_run.h"

namespace stepcast {

Simulation simulate_draws(Topology topology, const Job& job, const Fabric& first,
                          const JobCosts& costs, const SimulateOptions& options) {
  const std::int64_t gpus = first.num_gpus();
  if (first.has_hashed_cables() && options.fidelity == Fidelity::kMessage &&
      !topology.seeded_hashing) {
    // Message-level simulation needs a concrete route for every chunk. Choose ECMP routes with a
    // seeded hash, instead of estimating the effect of hash collisions statistically.
    topology.seeded_hashing = true;
    return simulate_draws(topology, job, Fabric(topology, gpus), costs, options);
  }
  const int draws = first.num_route_draws();
  if (draws == 1 && first.has_hashed_cables())
    return simulate_with_hash_range(job, first, costs, options);
  if (draws == 1) return simulate(job, first, costs, options);
  // Simulate each ECMP seed to get only its step time. Then simulate the seed with the median step
  // time again, and record all details.
  std::vector<std::pair<Seconds, int>> times;
  SimulateOptions in_full = options;
  if (options.progress)
    in_full.progress = [&](double share) {
      options.progress((static_cast<double>(times.size()) + share) / (draws + 1));
    };
  for (int draw = 0; draw < draws; ++draw) {
    topology.route_draw = static_cast<std::uint64_t>(draw);
    times.emplace_back(step_time_by_joint_maps(job, Fabric(topology, gpus), costs, in_full), draw);
  }
  const Draws drawn(times);
  topology.route_draw = static_cast<std::uint64_t>(drawn.middle().second);
  Simulation simulation = simulate(job, Fabric(topology, gpus), costs, in_full);
  simulation.route_draws = draws;
  simulation.draws_from = drawn.from();
  simulation.draws_to = drawn.to();
  return simulation;
}

}  // namespace stepcast
