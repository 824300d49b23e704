// Reports the cuDNN version of this build. CMake compiles the *_cudnn.cpp files of this folder in
// builds with cuDNN, and the *_absent.cpp stubs otherwise.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace stepcast::cuda {

/// Returns cudnnGetVersion() as text, such as "91900", or nothing in a build without cuDNN.
std::optional<std::string> cudnn_version();

/// The error message for an operation that needs cuDNN in a build without cuDNN.
inline constexpr std::string_view kCudnnIsAbsent =
    "this build has no cuDNN; install it as tools/quickstart --kernels advises, and build again";

}  // namespace stepcast::cuda
