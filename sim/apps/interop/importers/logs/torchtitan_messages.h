// Extracts settings from torchtitan's start-up messages. These settings include command-line
// overrides, and are used to reconstruct the configuration if the log does not print it.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "sim/apps/interop/importers/logs/training_log.h"

namespace stepcast {

inline constexpr const char* kTitanScheduleKey = "parallelism.pipeline_parallel_schedule";
inline constexpr const char* kTitanRecomputeKey = "activation_checkpoint.mode";
inline constexpr const char* kTitanConvertersKey = "model.converters";

/// Adds the settings that the log line `line` reports to `settings`, under torchtitan's keys.
void add_settings_of_titan_message(std::string_view line,
                                   std::map<std::string, std::string>& settings);

/// Reconstructs a torchtitan configuration, as JSON, from the start-up messages in `log`. Returns
/// "" if the messages lack the model, the device mesh or the batch size.
std::string inferred_titan_config(const TrainingLog& log);

}  // namespace stepcast
