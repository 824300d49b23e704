// Reads the DDP, FSDP and ZeRO settings of a Hugging Face Trainer run from the Trainer's arguments,
// the Accelerate config and the DeepSpeed config.
#pragma once

#include "sim/apps/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

struct ZeroOfName {
  int stage = 0;
  bool offloads = false;
};
/// Guesses the ZeRO stage and offloading from a file name such as "ds_zero3_offload.json".
std::optional<ZeroOfName> zero_of_name(const std::string& path);

/// Sets the GPU count and the data-parallel strategy of `tune`. Reads the Accelerate config
/// (`tune.launcher`), the keys `fsdp`, `fsdp_config` and `deepspeed` of `config`, and any DeepSpeed
/// config that these refer to. The model, batch sizes and precision in `tune` must already be set.
void read_trainer_sharding(Config& config, FineTune& tune);

}  // namespace stepcast
