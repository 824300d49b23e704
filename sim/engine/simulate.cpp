#include "sim/engine/simulate.h"

#include <algorithm>
#include <utility>

#include "sim/engine/hashing/populations.h"
#include "sim/engine/job_run.h"

namespace stepcast {

void LinkUse::add(const std::string& whose, double more) {
  for (auto& [name, sum] : bytes)
    if (name == whose) {
      sum += more;
      return;
    }
  bytes.emplace_back(whose, more);
}

double LinkUse::all_bytes() const {
  double all = 0;
  for (const auto& [name, sum] : bytes) all += sum;
  return all;
}

Simulator::Simulator(const Job& job, const Fabric& fabric, SimulateOptions options)
    : prepared_(std::make_unique<PreparedJob>(job, fabric, std::move(options))) {}
Simulator::~Simulator() = default;
Simulator::Simulator(Simulator&&) noexcept = default;
Simulator& Simulator::operator=(Simulator&&) noexcept = default;

Simulation Simulator::run(const JobCosts& costs, bool with_account) const {
  EngineChoices choices;
  choices.with_account = with_account;
  return run_job_in_lanes(*prepared_, costs, choices);
}

SimulateOptions with_sharing(SimulateOptions options, const Topology& topology,
                             std::int64_t num_ranks) {
  if (topology.ranks_per_gpu == 1) return options;
  options.processor = topology.gpu_of_rank(num_ranks);
  options.folding = Folding::kOff;
  return options;
}

Simulation Simulator::run(const JobCosts& costs) const { return run(costs, true); }

Seconds Simulator::step_time(const JobCosts& costs) const { return run(costs, false).step_time; }

void Simulator::check(const JobCosts& costs) const { check_job(*prepared_, costs); }

namespace {

SimulateOptions with_ways_of(const JobCosts& costs, const SimulateOptions& options) {
  SimulateOptions with_ways = options;
  for (const CostModel* model : costs.models())
    for (const ScheduledWay& way : scheduled_ways(model->network().choices))
      if (std::find(with_ways.ways.begin(), with_ways.ways.end(), way) == with_ways.ways.end())
        with_ways.ways.push_back(way);
  return with_ways;
}

Seconds run_by_joint_maps(const PreparedJob& prepared, const JobCosts& costs) {
  return run_job_in_lanes(prepared, costs,
                          {.compile = {}, .with_account = false, .joint_maps = true})
      .step_time;
}

/// Returns what folding compares of each channel: its bandwidths and latencies, and its loads on
/// the links that can be a bottleneck.
std::vector<std::uint64_t> key_of_routes(const JobChannels& channels) {
  std::vector<std::uint64_t> key = channels.graph.channel_colour;
  for (std::uint32_t id = 0; id < channels.channels.size(); ++id)
    for (const FoldGraph::Use& use : channels.graph.uses_of(id))
      if (!channels.ample[use.link]) key.insert(key.end(), {id, use.link, use.label});
  return key;
}

}  // namespace

Simulation simulate(const Job& job, const Fabric& fabric, const JobCosts& costs,
                    const SimulateOptions& options) {
  return Simulator(job, fabric, with_ways_of(costs, options)).run(costs);
}

Seconds step_time_by_joint_maps(const Job& job, const Fabric& fabric, const JobCosts& costs,
                                const SimulateOptions& options) {
  return run_by_joint_maps(PreparedJob(job, fabric, with_ways_of(costs, options)), costs);
}

Seconds step_time_of_seed(const Job& job, const Fabric& fabric, const JobCosts& costs,
                          const SimulateOptions& options, TimesByRoutes& known) {
  const PreparedJob prepared(job, fabric, with_ways_of(costs, options));
  // Chunks take their own routes, which the key does not describe.
  if (options.fidelity == Fidelity::kMessage) return run_by_joint_maps(prepared, costs);
  const auto [entry, is_new] = known.try_emplace(key_of_routes(prepared.channels));
  if (is_new) entry->second = run_by_joint_maps(prepared, costs);
  return entry->second;
}

Simulation simulate_with_hash_range(const Job& job, const Fabric& fabric, const JobCosts& costs,
                                    const SimulateOptions& options) {
  const PreparedJob prepared(job, fabric, with_ways_of(costs, options));
  Simulation simulation = run_job_in_lanes(prepared, costs, {});
  const auto time_with = [&](HashOutcome hash) {
    return run_job_in_lanes(prepared, costs, {.compile = {}, .with_account = false, .hash = hash})
        .step_time;
  };
  simulation.draws_from = std::min(simulation.step_time, time_with(HashOutcome::kLow));
  simulation.draws_to = std::max(simulation.step_time, time_with(HashOutcome::kHigh));
  return simulation;
}

std::vector<double> peak_demand(const Job& job, const Fabric& fabric, const JobCosts& costs,
                                const SimulateOptions& options) {
  return find_peak_demand(PreparedJob(job, fabric, with_ways_of(costs, options)), costs);
}

void check_simulation(const Job& job, const Fabric& fabric, const JobCosts& costs,
                      const SimulateOptions& options) {
  Simulator(job, fabric, with_ways_of(costs, options)).check(costs);
}

}  // namespace stepcast
