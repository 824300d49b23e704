// Maps the optimizers of the Trainer and of axolotl to those that stepcast models.
#pragma once

#include "sim/apps/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

/// Sets the run's optimizer from the value of `key`. Adds a note if stepcast approximates it with a
/// different optimizer. The LoRA adapters and the sharding in `tune` must already be set.
void read_trainer_optimizer(Config& config, std::string_view key, FineTune& tune);

}  // namespace stepcast
