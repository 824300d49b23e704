// Detects the format of a file from its content.
#pragma once

#include <string>
#include <string_view>

namespace stepcast {

/// Returns a format of `stepcast import`, or an empty string. TOML is detected by the name `file`.
std::string_view format_of(const std::string& text, const std::string& file);

}  // namespace stepcast
