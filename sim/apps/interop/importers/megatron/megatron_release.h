// Infers from a run's flags whether it uses a Megatron-LM release from before 2024, or a fork of
// such a release. These legacy releases have different defaults for the attention kernel and for
// MoE routing.
#pragma once

#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Returns whether any of `flags` requires Megatron Core models or Transformer Engine.
bool needs_megatron_core(const FlagList& flags);

/// Returns a flag that exists only in releases from before 2024 and their forks. Returns null if
/// there is no such flag or if the run requires Megatron Core.
const Flag* legacy_release_flag(const FlagList& flags);

}  // namespace stepcast
