// Generates the vision tower configuration and the mock images for a job that is exported to the
// Hugging Face Trainer.
#pragma once

#include <string>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the config.json of the scenario's vision-language model. `text_config` is the
/// config.json of its language model. Throws Error(kUnsupported) unless the vision tower has the
/// architecture of Qwen2.5-VL, Qwen3-VL or Gemma 3.
std::string vision_language_config(const Scenario& scenario, const std::string& text_config);

/// Returns Python statements that prepend image tokens to every sample in `examples`. They also
/// define image_inputs(), which returns random pixels for a batch of token IDs.
std::string random_images(const Scenario& scenario);

/// Returns a regular expression that matches the names of the vision tower's frozen modules, or an
/// empty string if no module is frozen.
std::string frozen_tower_pattern(const Training& training);

}  // namespace stepcast
