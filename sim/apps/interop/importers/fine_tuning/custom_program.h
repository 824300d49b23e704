// Reads the arguments of user-written training scripts that are built on the Hugging Face Trainer
// or TRL.
#pragma once

#include "sim/apps/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

/// Reads the LoRA and quantization settings, using TRL's key names and PEFT's default values.
void read_program_adapters(Config& config, FineTune& tune);

/// Reads the loss of SFT or the settings of DPO, using TRL's key names. Call it after
/// read_trainer_arguments().
void read_program_loss(Config& config, bool is_dpo, FineTune& tune);

/// Copies each setting that has a common non-TRL name to the equivalent TRL key, such as use_lora
/// to use_peft. Records a problem if a value has no TRL equivalent, or if the config loads saved
/// adapters but does not specify use_peft.
void add_trl_names(Config& config);

/// Returns whether the config of a DPO run with LoRA names a separate reference model. If so, adds
/// a note that a second model is assumed to be in memory.
bool names_reference_model(const Config& config, FineTune& tune);

}  // namespace stepcast
