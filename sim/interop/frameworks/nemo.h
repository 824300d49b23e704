// Runs of NeMo and Megatron Bridge by their YAML.
#pragma once

#include "sim/interop/frameworks/flag_list.h"

namespace stepcast {

/// Both build on Megatron-LM's core and call most settings as it does: what they say, as its flags,
/// for read_megatron_flags(). Throws Error(kUnsupported) for a value that no flag expresses.
FlagList as_megatron_flags(FlagList& settings);

}  // namespace stepcast
