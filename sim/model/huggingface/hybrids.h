// Reads the config.json of Hugging Face model families that have recurrent layers (Mamba or linear
// attention) or sparse attention.
#pragma once

#include <string>
#include <string_view>

#include "sim/model/model.h"

namespace stepcast {

/// Returns the values of `model_type` that read_huggingface_hybrid() reads, each after a space.
std::string hybrid_model_types();

/// Reads the text model of the family `type` into `model`, except for its name. Returns false, and
/// reads nothing, if `type` is none of hybrid_model_types().
bool read_huggingface_hybrid(Fields& fields, std::string_view type, Model& model);

}  // namespace stepcast
