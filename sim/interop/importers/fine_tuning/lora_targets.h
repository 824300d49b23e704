// Converts PEFT's names of modules into the targets of a scenario's adapters.
#pragma once

#include "sim/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

/// Sets the adapters' targets from `key`: a list of module names, "all-linear", or a regular
/// expression for their full names. Keeps the targets if the key is absent. The model must be set.
void read_lora_targets(Config& config, const std::string& key, FineTune& tune);

/// Sets the modules that are trained in full from `key`, PEFT's modules_to_save.
void read_modules_to_save(Config& config, const std::string& key, FineTune& tune);

/// Reports that the adapters saved in `folder` are assumed to have the rank in `tune`, which the
/// setting `rank_key` changes.
void assume_saved_rank(const std::string& folder, const std::string& rank_key, FineTune& tune);

}  // namespace stepcast
