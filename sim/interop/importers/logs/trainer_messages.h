// The settings that the messages of Transformers, DeepSpeed and LLaMA-Factory state before training
// starts. They stand in for the Trainer's arguments, which most programs do not print.
#pragma once

#include <map>
#include <string>
#include <string_view>

namespace stepcast {

/// A pseudo-argument, unknown to the Trainer, which records that DeepSpeed offloads the optimizer
/// to the CPU.
inline constexpr const char* kLoggedOffloadKey = "offload_optimizer";

/// Adds the settings that `line` states to `settings`, as `--set` takes them.
void add_settings_of_trainer_message(std::string_view line,
                                     std::map<std::string, std::string>& settings);

}  // namespace stepcast
