// Reads components.tsv, in which CMake records why it left optional components out of the build
// (tools/package/components.cmake).
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace stepcast {

inline constexpr const char* kBuildRecord = "components.tsv";

/// Returns a message that explains why `component` ("CUDA", "cuDNN" or "NCCL") is missing from the
/// build and how to add it. The explanation is read from `file`, the build's components.tsv. If the
/// file has no such entry, the message explains how to find the reason.
std::string why_left_out(std::string_view component, const std::filesystem::path& file);

}  // namespace stepcast
