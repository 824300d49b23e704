#include "sim/predict/ecmp.h"

#include "sim/engine/job_run.h"
#include "sim/network/message/chunk_plan.h"

namespace stepcast {
namespace {

/// Returns the median of several ECMP seeds. The cost of the first seed decides their number.
Simulation simulate_message_seeds(Topology topology, std::int64_t gpus, const Job& job,
                                  const JobCosts& costs, const SimulateOptions& options) {
  std::vector<Simulation> simulations;
  std::vector<std::pair<Seconds, int>> times;
  SimulateOptions seeded = options;
  int seeds = num_message_seeds(kMaxSimulatedChunks);
  for (int seed = 0; seed < seeds; ++seed) {
    topology.route_draw = seeded.hash_seed = static_cast<std::uint32_t>(seed);
    if (options.progress)
      seeded.progress = [&](double share) { options.progress((seed + share) / seeds); };
    simulations.push_back(simulate(job, Fabric(topology, gpus), costs, seeded));
    times.emplace_back(simulations.back().step_time, seed);
    seeds = num_message_seeds(simulations.front().flows);
  }
  const Draws drawn(times);
  Simulation median = std::move(simulations[static_cast<std::size_t>(drawn.middle().second)]);
  median.route_draws = seeds;
  median.draws_from = drawn.from();
  median.draws_to = drawn.to();
  return median;
}

}  // namespace

Simulation simulate_draws(Topology topology, const Job& job, const Fabric& first,
                          const JobCosts& costs, const SimulateOptions& options) {
  const std::int64_t gpus = first.num_gpus();
  if (options.fidelity == Fidelity::kMessage && (first.has_hashed_cables() || first.hashes()))
    return simulate_message_seeds(std::move(topology), gpus, job, costs, options);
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
  TimesByRoutes known;
  for (int draw = 0; draw < draws; ++draw) {
    topology.route_draw = static_cast<std::uint64_t>(draw);
    times.emplace_back(step_time_of_seed(job, Fabric(topology, gpus), costs, in_full, known), draw);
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
