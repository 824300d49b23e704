// Applies a job's environment variables, such as NCCL_IB_DISABLE, to its scenario. They are applied
// when the scenario is loaded, so they hold on every cluster and for every plan.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "sim/base/json_writer.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

inline constexpr const char* kSocketsProfile = "nccl-tcp";
inline constexpr const char* kWithoutGpudirect =
    "without GPUDirect RDMA, the traffic between nodes passes through host memory";

/// The value of a variable that is not known, or the end of one that only a branch of a script
/// sets.
inline constexpr const char* kUnknownValue = "?";

/// Returns whether the variable may change a step on some cluster (variables.tsv).
bool is_step_variable(const std::string& name, const std::string& value);

/// Writes a scenario's `environment`: the step variables, without any value that may be a secret.
void write_environment(JsonWriter& json, std::map<std::string, std::string> variables);

/// Reads a scenario's optional `environment`.
std::map<std::string, std::string> read_job_environment(const std::optional<JsonValue>& value,
                                                        Problems& problems);

/// Changes the cluster and the stack as Scenario::environment prescribes, before the ranks are
/// placed. Warns of variables that slow the job or are not modeled, and of what the job's cluster
/// lacks or its import left out. The job also has `other_gpus` outside its plan.
void apply_environment(Scenario& scenario, const Library& library, std::int64_t other_gpus);

/// Puts the traffic between nodes on TCP sockets, whose profile is `tcp`.
void move_to_sockets(Scenario& scenario, const NetworkProfile& tcp);

}  // namespace stepcast
