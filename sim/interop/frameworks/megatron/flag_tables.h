// The flags of Megatron-LM and its forks that no reader converts, by their effect on a step.
//
// The tables cover Megatron-LM 2.0 to core 0.19, Megatron-DeepSpeed (Microsoft's and BigScience's),
// Pai-Megatron-Patch, MindSpeed, the Swiss AI and ROCm forks, ModelOpt and slime. A list has names
// without dashes, separated by spaces. "name=value" matches only that value, and "name-*" every
// flag that begins with "name-". The most specific entry of all tables applies.
#pragma once

#include <span>
#include <string_view>

namespace stepcast {

struct FlagFamily {
  std::string_view flags;
  std::string_view what;
};

/// Returns the lists of flags that do not change a training step.
std::span<const std::string_view> harmless_megatron_flags();

/// Returns the flags that a reader converts only if another flag turns their feature on.
std::string_view dependent_megatron_flags();

/// Returns the arguments that a log or a dumped configuration lists even if the user has set no
/// flag: derived values, options that are on by default, and defaults of features that are off.
std::string_view always_logged_megatron_arguments();

/// Returns the flags that change time or memory, each with what the prediction takes instead.
std::span<const FlagFamily> left_out_megatron_flags();

/// Returns the flags of models and methods that cannot be imported, each with their name.
std::span<const FlagFamily> unsupported_megatron_flags();

}  // namespace stepcast
