#include "sim/offers/kernel_floor.h"

#include <algorithm>
#include <numeric>
#include <optional>
#include <set>
#include <utility>

#include "sim/plan/rules/feasibility.h"

namespace stepcast {

Seconds kernel_floor(Scenario scenario, const SearchOptions& options) {
  constexpr Bytes kUnlimitedMemory(std::int64_t{1} << 50);
  if (!scenario.further_devices.empty()) return Seconds(0);
  scenario = with_harmless_economies(std::move(scenario), options);
  scenario.topology.device.memory_capacity = kUnlimitedMemory;
  // Large microbatches fill a GPU best, as expert parallelism does, but small ones pad least.
  std::set<std::int64_t> sizes;
  for (const std::int64_t size : {1, 4, 64})
    sizes.insert(std::gcd(size, scenario.training.global_batch_size));
  std::optional<PlanBounds> bounds;
  std::optional<Seconds> least;
  for (const std::int64_t size : sizes) {
    Plan plan;
    plan.micro_batch_size = size;
    plan = canonical(std::move(plan), scenario);
    if (!check_plan(scenario.model, plan, scenario.training, scenario.topology, 1, scenario.traits)
             .empty())
      continue;
    if (!bounds) bounds.emplace(scenario, options.shared_passes);
    const Seconds time = bounds->of(plan).compute;
    least = std::min(least.value_or(time), time);
  }
  return least.value_or(Seconds(0));
}

}  // namespace stepcast
