// Generates Python code that registers a custom flavor (model size preset) in one of torchtitan's
// model families.
#pragma once

#include <string>

#include "sim/frameworks/torchtitan_rules.h"

namespace stepcast {

/// Returns Python code that registers the dimensions of the scenario's model as the torchtitan
/// flavor kCustomTitanFlavor. Returns an empty string if torchtitan `version` has a built-in flavor
/// with these dimensions. find_titan_model() must succeed for the model.
std::string custom_titan_flavor(const Scenario& scenario, TitanVersion version);

}  // namespace stepcast
