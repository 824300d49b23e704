// The keys of torchtitan's configurations from 2024 to 2026: their former names, and those that the
// reader does not convert.
#pragma once

#include "sim/interop/frameworks/config.h"

namespace stepcast {

/// Returns `settings` with one name for each key that has moved between versions.
FlagList with_current_titan_names(const FlagList& settings);

const KeyTables& titan_keys();

}  // namespace stepcast
