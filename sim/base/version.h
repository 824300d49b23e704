// The version of stepcast. The same version reproduces a prediction.
#pragma once

#include <string_view>

namespace stepcast {

/// Returns the version number, such as "0.1.0".
std::string_view stepcast_version();

}  // namespace stepcast
