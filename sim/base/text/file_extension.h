// Checks file name extensions, which select a file's format.
#pragma once

#include <string_view>

#include "sim/base/text_encoding.h"

namespace stepcast {

/// Returns whether `path` ends with `extension`, ignoring the case of `path`. `extension` must be
/// in lower case, such as ".csv".
inline bool has_extension(std::string_view path, std::string_view extension) {
  return lower_case(path).ends_with(extension);
}

}  // namespace stepcast
