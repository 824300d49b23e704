// Reads the config.json of Hugging Face model families that have recurrent layers (Mamba or linear
// attention) or sparse attention.
#pragma once

#include <string>
#include <string_view>

#include "sim/model/model.h"

namespace stepcast {

/// Reads the text model of the family `type` into `model`, except for its name. Returns false, and
/// reads nothing, if `type` is no such family.
bool read_huggingface_hybrid(Fields& fields, std::string_view type, Model& model);

}  // namespace stepcast
