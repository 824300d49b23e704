// Extracts settings from the messages that Transformers, DeepSpeed and LLaMA-Factory log before
// training starts. This is needed because most training scripts do not print the Trainer's
// arguments.
#pragma once

#include <map>
#include <string>
#include <string_view>

namespace stepcast {

/// A pseudo-argument, unknown to the Trainer, which records that DeepSpeed offloads the optimizer
/// to the CPU.
inline constexpr const char* kLoggedOffloadKey = "offload_optimizer";

/// Adds the settings that the log line `line` reports to `settings`, as the key-value pairs that
/// the `--set` option accepts.
void add_settings_of_trainer_message(std::string_view line,
                                     std::map<std::string, std::string>& settings);

}  // namespace stepcast
