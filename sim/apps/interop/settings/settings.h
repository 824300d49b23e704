// Reads a framework's config file in YAML, TOML or JSON.
#pragma once

#include <map>
#include <string>

#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Parses a YAML, TOML or JSON config and returns its settings under dotted names such as
/// "parallelism.tensor_parallel_degree"; elements of a list of objects have their index:
/// "stages.0.name". Booleans become "true" and "false", and whole numbers plain digits. Null values
/// are omitted. `replaced` adds values by name, or replaces values and whole sections. Throws
/// Error(kInput).
FlagList read_settings(const std::string& text, const std::string& file,
                       const std::map<std::string, std::string>& replaced);

}  // namespace stepcast
