// Detects the format of a file from its content.
#pragma once

#include <string>
#include <string_view>

namespace stepcast {

/// Returns the `stepcast import` format of a file with the content `text`, or an empty string if it
/// is unknown. TOML is detected by the file name.
std::string_view format_of(const std::string& text, const std::string& file);

}  // namespace stepcast
