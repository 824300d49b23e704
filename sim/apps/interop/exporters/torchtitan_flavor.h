// Generates Python code that registers a custom flavor (model size preset) in one of torchtitan's
// model families.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/frameworks/torchtitan_rules.h"

namespace stepcast {

/// Returns Python code that registers the dimensions of the scenario's model as the torchtitan
/// flavor kCustomTitanFlavor. Returns an empty string if torchtitan `version` has a built-in flavor
/// with these dimensions. find_titan_model() must succeed for the model.
std::string custom_titan_flavor(const Scenario& scenario, TitanVersion version);

// Generates code that applies the model's RoPE settings and norm epsilon to a torchtitan flavor
// (model size preset), and that enables MoE load balancing.

struct TitanConstants {
  std::string code;  ///< Python statements to run after the model size preset is registered
  /// Notes on the settings that `code` cannot apply, which the user must check.
  std::vector<std::string> to_set;
};

/// Returns the code and the user notes needed to apply the model's RoPE settings and norm epsilon
/// to its torchtitan flavor (model size preset). find_titan_model() must succeed for the scenario's
/// model. For torchtitan's main branch no code is generated, and the user has to make all changes.
TitanConstants titan_constants(const Scenario& scenario, TitanVersion version,
                               const LaunchOptions& options);

}  // namespace stepcast
