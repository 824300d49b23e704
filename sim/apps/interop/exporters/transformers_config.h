// Generates the Hugging Face Transformers config.json for a model.
#pragma once

#include <string>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns a config.json from which Transformers builds the scenario's model. `own_config`, the
/// text of the user's config.json, is reused if it matches the model and needs no remote code.
/// Otherwise a config is generated for the first known model_type that supports the model's layers
/// and has the LoRA target modules. Throws Error(kUnsupported) if no model_type fits.
std::string transformers_config(const Scenario& scenario, const std::string& own_config);

}  // namespace stepcast
