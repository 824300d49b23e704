// Translates the flags of older releases and of forks into those of current Megatron-LM.
#pragma once

#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// For each flag in `flags` that comes from a fork or an older release, appends the equivalent flag
/// of current Megatron-LM. The appended flag overrides a flag of the same name in the input file.
/// Error messages show the original spelling.
void translate_synonyms(FlagList& flags);

}  // namespace stepcast
