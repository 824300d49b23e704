// Completes a run of Unsloth that is known only by its log, which names neither the checkpoint nor
// most settings.
#pragma once

#include "sim/apps/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

/// Returns the shipped model that has the parameter counts in Unsloth's banner and `layers` layers
/// (0: not logged). Returns "" if none has them, or if models of different sizes do.
std::string model_of_unsloth_banner(const LoggedModel& logged, std::int64_t layers,
                                    const Library& library);

/// Selects Unsloth's stack if `config` has use_unsloth, and applies Unsloth's defaults for the
/// missing settings, with a note. Call it after the adapters are read, and before the Trainer's
/// arguments.
void read_unsloth_settings(Config& config, FineTune& tune);

}  // namespace stepcast
