// The version of stepcast. The same version reproduces a prediction.
#pragma once

#include <string_view>

namespace stepcast {

/// Returns the version number, such as "0.6.0".
std::string_view stepcast_version();

/// The version numbers that earlier releases hashed into the keys of study stores, latest first. A
/// study also looks up results under these versions.
inline constexpr std::string_view kEarlierVersions[] = {"0.1.0"};

}  // namespace stepcast
