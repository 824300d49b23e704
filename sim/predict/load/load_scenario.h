// Loads scenarios that are ready to be predicted. sim/scenario/ parses the files, and the functions
// here add the steps that need a memory estimate from lowered programs: suggesting the nearest
// feasible plan, and resolving "recompute": "to_fit".
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "sim/scenario/scenario_reader.h"
#include "sim/scenario/shared_cluster.h"

namespace stepcast {

/// Loads a scenario, given as a shipped name or a path, and every file that it refers to. Throws:
/// - Error(kInput) with all problems found in the files.
/// - Error(kInfeasible) if the files are valid but the plan is not. The error lists every violated
///   rule and the nearest feasible plan.
/// - Error(kUnsupported) if the network profile does not cover the GPU's generation.
Scenario load_scenario(const std::string& name_or_path, const Library& library);
/// Loads a scenario from JSON text. `file` is the file name shown in error messages, and relative
/// paths in the text are resolved against its directory.
Scenario parse_scenario(std::string text, const Library& library,
                        const std::string& file = "scenario");
/// Loads a scenario from a parsed document. If `placement` is given, it overrides the scenario's
/// topology and selects the GPUs to run on. The caller must check that those GPUs exist.
Scenario read_scenario(const JsonValue& root, const Library& library,
                       const std::optional<Placement>& placement = std::nullopt);
/// Loads a scenario and applies `changes`, which are overrides such as "plan.tp=4".
/// scenario/written_out.h describes their syntax.
Scenario load_changed_scenario(const std::string& name_or_path, const Library& library,
                               std::span<const std::string> changes);

/// Loads an "open" scenario, whose plan may be missing or infeasible. A caller that sets a plan
/// must validate it with check_plan(). A nonzero `num_gpus` overrides the scenario's GPU count.
OpenScenario load_open_scenario(const std::string& name_or_path, const Library& library,
                                std::int64_t num_gpus = 0);
/// Loads an open scenario (one whose plan may be missing or infeasible) from a parsed document. The
/// topology of `placement` replaces the scenario's.
OpenScenario read_open_scenario(const JsonValue& root, const Library& library,
                                std::int64_t num_gpus = 0,
                                const std::optional<Placement>& placement = std::nullopt);
/// Like load_open_scenario(), but replaces the scenario's topology with `topology`, a shipped name
/// or a path. Throws if the scenario specifies profiles, a placement or prices, because they are
/// valid only for its original cluster.
OpenScenario load_open_scenario_on(const std::string& topology, const std::string& name_or_path,
                                   const Library& library, std::int64_t num_gpus = 0);
/// Loads a scenario whose plan may be missing or infeasible, like load_open_scenario(), after
/// applying `changes`, which are overrides such as "plan.tp=4".
OpenScenario load_changed_open_scenario(const std::string& name_or_path, const Library& library,
                                        std::span<const std::string> changes,
                                        std::int64_t num_gpus = 0);

/// Loads a topology with the overrides `changes`, whose paths may omit the leading "topology.".
Topology load_changed_topology(const std::string& name_or_path, const Library& library,
                               std::span<const std::string> changes);

/// Loads a cluster that several jobs share, given as a shipped name or a path. Throws a single
/// Error with the problems of all files. In addition to the errors of load_scenario(), it throws
/// kInput if jobs overlap or extend beyond the topology.
SharedCluster load_shared_cluster(const std::string& name_or_path, const Library& library);

}  // namespace stepcast
