// Finds the model that a fine-tuning configuration names.
#pragma once

#include "sim/apps/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

/// Finds the model `name` and stores it in `tune`, along with the weight format if the checkpoint
/// is quantized. `name` is taken from the config's `key`, and may be a local folder, a name on the
/// Hugging Face Hub, or a torchtune builder. The --model option overrides `name`. If no model is
/// found, a message that asks for --model is added to `tune.missing`.
void read_base_model(Config& config, const std::string& key, const std::string& name,
                     FineTune& tune);

}  // namespace stepcast
