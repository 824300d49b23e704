// Reads a scenario from a parsed document.
#pragma once

#include <optional>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Where a scenario runs, when the file around it says so.
struct Placement {
  JsonValue topology;                 ///< stands in for the one that the scenario names
  std::vector<std::uint32_t> gpus{};  ///< by rank; empty: from `first_gpu` on
  std::int64_t first_gpu = 0;
  bool by_scenario = false;  ///< its own `placement` says which GPUs, if it has one
};

/// Reads the scenario `root` and every file that it names, but does not check its plan: see
/// predict/load/load_scenario.h. Throws one Error(kInput) with the problems of all files.
Scenario read_scenario_files(const JsonValue& root, const Library& library,
                             const std::optional<Placement>& placement = std::nullopt);

/// Reads the cluster, `num_gpus` and the optional stack of a scenario whose step is recorded. The
/// caller sets Scenario::recorded. Throws as read_scenario_files() does.
Scenario read_scenario_without_workload(const JsonValue& root, const Library& library);

/// Reads as read_scenario_files() does, but the plan may be missing. A nonzero `num_gpus` replaces
/// the scenario's. The job also has `other_gpus` outside its plan, as for the generation of RL.
OpenScenario read_open_scenario_files(const JsonValue& root, const Library& library,
                                      std::int64_t num_gpus = 0,
                                      const std::optional<Placement>& placement = std::nullopt,
                                      std::int64_t other_gpus = 0);

}  // namespace stepcast
