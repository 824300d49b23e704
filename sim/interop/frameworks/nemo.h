// Imports NeMo and Megatron Bridge runs from their YAML configs.
#pragma once

#include "sim/interop/frameworks/flag_list.h"

namespace stepcast {

/// Translates NeMo or Megatron Bridge settings into Megatron-LM flags for read_megatron_flags().
/// Both frameworks build on Megatron-Core and share most of its names. Throws Error(kUnsupported)
/// for a value that has no flag.
FlagList as_megatron_flags(FlagList& settings);

}  // namespace stepcast
