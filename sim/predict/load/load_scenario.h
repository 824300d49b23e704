// Loads scenarios that are ready to be predicted. sim/scenario/ reads the files. The functions here
// add the steps that need lowering: the nearest plan that fits, and "recompute": "to_fit".
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "sim/scenario/scenario_reader.h"
#include "sim/scenario/shared_cluster.h"

namespace stepcast {

/// Loads a scenario, given as a shipped name or a path, and every file that it names. Throws one
/// Error(kInput) with the problems of all files. If there are none, throws Error(kInfeasible) with
/// every reason against the plan and the nearest plan that works, or Error(kUnsupported) if the
/// network profile does not know the device's generation.
Scenario load_scenario(const std::string& name_or_path, const Library& library);
/// Loads a scenario from JSON text. `file` names it in messages, and relative paths in the text
/// start in the folder of `file`.
Scenario parse_scenario(std::string text, const Library& library,
                        const std::string& file = "scenario");
/// Loads a scenario from a parsed document. The caller checks that the GPUs of `placement` exist.
Scenario read_scenario(const JsonValue& root, const Library& library,
                       const std::optional<Placement>& placement = std::nullopt);
/// Loads a scenario with the overrides `changes` (scenario/written_out.h).
Scenario load_changed_scenario(const std::string& name_or_path, const Library& library,
                               std::span<const std::string> changes);

/// Returns whether the scenario has the field `capture`, without loading what it names.
bool is_captured_scenario(const std::string& name_or_path, const Library& library);

/// Loads a scenario whose plan may be missing or infeasible. A caller that sets a plan checks it
/// with check_plan(). A nonzero `num_gpus` replaces the scenario's.
OpenScenario load_open_scenario(const std::string& name_or_path, const Library& library,
                                std::int64_t num_gpus = 0);
/// Loads an open scenario (one whose plan may be missing or infeasible) from a parsed document. The
/// topology of `placement` replaces the scenario's.
OpenScenario read_open_scenario(const JsonValue& root, const Library& library,
                                std::int64_t num_gpus = 0,
                                const std::optional<Placement>& placement = std::nullopt);
/// Loads an open scenario on another topology, given as a shipped name or a path. Rejects a
/// scenario that has profiles, a placement or prices, which hold only for its own cluster.
OpenScenario load_open_scenario_on(const std::string& topology, const std::string& name_or_path,
                                   const Library& library, std::int64_t num_gpus = 0);
/// Loads an open scenario with the overrides `changes`.
OpenScenario load_changed_open_scenario(const std::string& name_or_path, const Library& library,
                                        std::span<const std::string> changes,
                                        std::int64_t num_gpus = 0);

/// Loads a topology with the overrides `changes`, whose paths may omit the leading "topology.".
Topology load_changed_topology(const std::string& name_or_path, const Library& library,
                               std::span<const std::string> changes);

/// Loads a shared cluster, given as a shipped name or a path. Throws one Error with the problems of
/// all files: those of load_scenario(), and kInput if jobs overlap or extend beyond the topology.
SharedCluster load_shared_cluster(const std::string& name_or_path, const Library& library);

}  // namespace stepcast
