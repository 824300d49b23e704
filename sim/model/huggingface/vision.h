// Reads the vision tower of a multimodal Hugging Face config.json.
#pragma once

#include <string_view>

#include "sim/model/model.h"

namespace stepcast {

/// The keys under which a config.json describes its encoders, separated by spaces.
inline constexpr std::string_view kTowerKeys =
    "vision_config img_processor visual audio_config speech_config";

/// Returns the model_type of the text model inside the multimodal family `wrapper`, for configs
/// that do not specify it. Returns an empty string if `wrapper` is not a known multimodal family.
std::string_view text_type_of_wrapper(std::string_view wrapper);

/// Reads the vision tower into Model::vision. `fields` is the top-level object of the config.json,
/// and `model` must already hold the text model. Adds a warning for every encoder that cannot be
/// modeled and is therefore omitted.
void read_huggingface_towers(Fields& fields, Problems& problems, Model& model);

}  // namespace stepcast
