// Reads components.tsv, in which CMake records why it left optional components out of the build
// (tools/package/components.cmake).
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace stepcast {

inline constexpr const char* kBuildRecord = "components.tsv";

/// Returns the reason why `component` ("CUDA", "cuDNN" or "NCCL") is missing and the fix, from the
/// record `file`. If the file has no entry for it, returns instructions for finding the reason.
std::string why_left_out(std::string_view component, const std::filesystem::path& file);

}  // namespace stepcast
