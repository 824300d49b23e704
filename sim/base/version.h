// The version of stepcast. The same version reproduces a prediction.
#pragma once

#include <string_view>

namespace stepcast {

std::string_view stepcast_version();  ///< "0.1.0"

}  // namespace stepcast
