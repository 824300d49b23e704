// A file of settings, as frameworks take them in YAML, TOML or JSON.
#pragma once

#include <map>
#include <string>

#include "sim/interop/frameworks/flag_list.h"

namespace stepcast {

/// What the file sets, by names such as "parallelism.tensor_parallel_degree"; elements of a list of
/// objects have their number: "stages.0.name". What is null is left out. `replaced` stands for
/// values of these names, also where the file has none. Throws Error(kInput).
FlagList read_settings(const std::string& text, const std::string& file,
                       const std::map<std::string, std::string>& replaced);

/// A setting that is true or false.
bool is_on(FlagList& settings, std::string_view name, bool otherwise = false);

}  // namespace stepcast
