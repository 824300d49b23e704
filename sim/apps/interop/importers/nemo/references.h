// Resolves OmegaConf interpolations, such as ${.hidden_size} and ${multiply:4, ${.hidden_size}}.
#pragma once

#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Returns `settings` with their references resolved. A value stays as it is written if one of its
/// references is unknown or circular.
FlagList with_references_resolved(FlagList settings);

}  // namespace stepcast
