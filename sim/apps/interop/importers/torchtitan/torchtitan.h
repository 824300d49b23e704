// Imports a torchtitan run from its configuration: either a TOML file, or the JSON that torchtitan
// writes.
#pragma once

#include <string_view>

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// A torchtitan model flavor (size variant) and the equivalent model that ships with stepcast.
struct TitanFlavor {
  std::string_view name, flavor, shipped;
};
inline constexpr TitanFlavor kTitanFlavors[] = {
    {"llama3", "8B", "llama3-8b"},         {"llama3", "70B", "llama3-70b"},
    {"llama3", "405B", "llama3.1-405b"},   {"llama2", "7B", "llama2-7b"},
    {"llama2", "13B", "llama2-13b"},       {"llama2", "70B", "llama2-70b"},
    {"qwen3", "8B", "qwen3-8b"},           {"qwen3", "14B", "qwen3-14b"},
    {"qwen3", "32B", "qwen3-32b"},         {"qwen3", "30B-A3B", "qwen3-30b-a3b"},
    {"deepseek_v3", "671B", "deepseek-v3"}};

/// Imports a torchtitan training job from its config. Throws Error: kInput with every value that
/// can't be parsed, kUnsupported for unsupported settings that affect the step. The importers of
/// the other frameworks throw these errors too.
FrameworkRun read_torchtitan_run(FlagList& settings, const FrameworkOptions& options);

}  // namespace stepcast
