// Which program wrote a file, by what is in it.
#pragma once

#include <string>
#include <string_view>

namespace stepcast {

/// A format of `stepcast import`, or nothing. `file` is its name: TOML goes by that.
std::string_view format_of(const std::string& text, const std::string& file);

}  // namespace stepcast
