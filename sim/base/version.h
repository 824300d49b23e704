// The version of stepcast. To reproduce a prediction, use the version that made it.
#pragma once

#include <string_view>

namespace stepcast {

/// Returns the version number, such as "0.8.0".
std::string_view stepcast_version();

}  // namespace stepcast
