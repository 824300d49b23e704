// Warnings about input values that match no real hardware or model, or that look like typos. They
// are not errors, because unusual clusters exist. `stepcast check` and reports print them.
#pragma once

#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// These overloads return warnings about implausible values in a model, device or topology. Each
/// warning has the JSON path of the value, such as "node.nic_bandwidth", and an empty
/// Problem::file.
std::vector<Problem> input_warnings(const Model& model);
std::vector<Problem> input_warnings(const Device& device);
std::vector<Problem> input_warnings(const Topology& topology);
/// Returns the warnings about the scenario's model and topology, and about how its plan maps to
/// nodes. Assumes that rank r runs on GPU r.
std::vector<Problem> input_warnings(const Scenario& scenario);

}  // namespace stepcast
