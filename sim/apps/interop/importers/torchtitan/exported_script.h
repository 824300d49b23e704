// Finds the configuration in a torchtitan script that stepcast has exported.
#pragma once

#include <string>

namespace stepcast {

/// Returns the TOML configuration embedded in `script`, or "" if there is none. The preceding
/// script lines are replaced with empty lines, so that errors show the script's line numbers.
std::string exported_titan_config(const std::string& script);

}  // namespace stepcast
