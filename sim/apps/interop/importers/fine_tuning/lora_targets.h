// Converts PEFT's module names (target_modules, modules_to_save) into the LoRA settings of a
// scenario.
#pragma once

#include "sim/apps/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

/// Sets the LoRA target modules from the value of `key`, which is a list of module names,
/// "all-linear", or a regular expression over full module paths. Leaves the targets unchanged if
/// the key is absent. `tune.run.model` must already be set.
void read_lora_targets(Config& config, const std::string& key, FineTune& tune);

/// Adds the LoRA targets that `key` lists as PEFT's target_parameters: the fused tensors of routed
/// experts, and routers.
void read_adapted_parameters(Config& config, const std::string& key, FineTune& tune);

/// Reads from `key` the modules that are fully trained in addition to the LoRA adapters (PEFT's
/// modules_to_save).
void read_modules_to_save(Config& config, const std::string& key, FineTune& tune);

/// Adds a note that the adapters saved in `folder` are assumed to have the LoRA rank
/// `tune.adapters.rank`. The note tells the user to set `rank_key` if the rank is different.
void assume_saved_rank(const std::string& folder, const std::string& rank_key, FineTune& tune);

}  // namespace stepcast
