#include "sim/predict/network_load.h"

#include <algorithm>
#include <map>

#include "sim/engine/job_run.h"
#include "sim/predict/ecmp.h"
#include "sim/predict/hardware.h"

namespace stepcast {
namespace {

/// Returns the fabric with the routes of a prediction: those of the median ECMP seed.
Fabric median_fabric(Scenario scenario, const Job& job, const JobCosts& costs,
                     const SimulateOptions& options) {
  Fabric first = build_fabric(scenario);
  if (first.num_route_draws() == 1) return first;
  std::vector<std::pair<Seconds, int>> times;
  TimesByRoutes known;
  for (int seed = 0; seed < first.num_route_draws(); ++seed) {
    scenario.topology.route_draw = static_cast<std::uint64_t>(seed);
    times.emplace_back(step_time_of_seed(job, build_fabric(scenario), costs, options, known), seed);
  }
  scenario.topology.route_draw = static_cast<std::uint64_t>(Draws(times).middle().second);
  return build_fabric(scenario);
}

}  // namespace

NetworkLoad network_load(const Scenario& scenario, const Job& job, const Report& report,
                         SimulateOptions options) {
  options.fidelity = Fidelity::kFluid;
  options.folding = Folding::kFull;
  options.spans = false;
  options.progress = {};
  const std::vector<CostModel> models = cost_models(scenario);
  const JobCosts costs = costs_by_device(models, job);
  const Fabric fabric = median_fabric(scenario, job, costs, options);
  NetworkLoad load{.peak_of_link = peak_demand(job, fabric, costs, {}), .levels = {}};
  std::map<LinkKind, double> peaks;
  for (LinkId link = 0; link < fabric.links().size(); ++link) {
    double& peak = peaks[fabric.links()[link].kind];
    peak = std::max(peak, load.peak_of_link[link]);
  }
  for (const auto& [kind, peak] : peaks) {
    const std::string_view place = place_of(kind);
    if (peak == 0 && std::ranges::count(report.hot_links, place, &HotLink::place) == 0) continue;
    // Merge the uplinks and downlinks of a tier into one entry. They are adjacent in LinkKind, so
    // it is enough to compare with the last entry.
    if (load.levels.empty() || load.levels.back().place != place)
      load.levels.push_back({.place = std::string(place), .lost = Seconds(0)});
    load.levels.back().peak = std::max(load.levels.back().peak, peak);
  }
  // Give the tiers unlimited bandwidth cumulatively, starting with the outermost. Lifting the limit
  // of a single tier would show no gain if the next tier had the same capacity.
  Seconds step = simulate_mix(scenario, job, options).step_time();
  Scenario unlimited = scenario;
  for (auto level = load.levels.rbegin(); level != load.levels.rend(); ++level) {
    unlimited.topology.unlimited_level = level->place;
    const Seconds shorter = std::min(step, simulate_mix(unlimited, job, options).step_time());
    level->lost = step - shorter;
    step = shorter;
  }
  return load;
}

}  // namespace stepcast
