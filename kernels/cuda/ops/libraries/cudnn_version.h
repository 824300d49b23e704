// Reports which cuDNN the build has. CMake compiles either the *_cudnn.cpp files of this folder or
// their *_absent.cpp counterparts.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace stepcast::cuda {

/// Returns cudnnGetVersion() as text, such as "91900", or nothing in a build without cuDNN.
std::optional<std::string> cudnn_version();

/// The reason and the fix for kernels that cannot run without cuDNN.
inline constexpr std::string_view kCudnnIsAbsent =
    "this build has no cuDNN; install it as tools/quickstart --kernels advises, and build again";

}  // namespace stepcast::cuda
