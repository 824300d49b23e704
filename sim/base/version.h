// The version of stepcast. The same version reproduces a prediction.
#pragma once

#include <string_view>

namespace stepcast {

/// Returns the version number, such as "0.6.0".
std::string_view stepcast_version();

/// The numbers with which earlier releases have marked what they stored, the latest first.
inline constexpr std::string_view kEarlierVersions[] = {"0.1.0"};

}  // namespace stepcast
