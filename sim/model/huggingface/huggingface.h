// Converts a Hugging Face config.json to a Model. The file specifies the sizes. The rest of the
// architecture (norms, biases, gating, position embeddings) is looked up by model_type in
// families.cpp.
#pragma once

#include "sim/model/model.h"

namespace stepcast {

/// Returns whether `value` is a Hugging Face config. It is recognized by the key "model_type" or
/// "architectures", which stepcast's own model files do not have.
bool is_huggingface_config(const JsonValue& value);

/// Returns the name that the model of `config` takes from its file. Returns "" if the config names
/// a checkpoint, is part of another document such as a scenario, or is in a plain config.json.
std::string name_from_config_file(const JsonValue& config);

/// Returns the nested text model of a multimodal config, or else `value` itself.
JsonValue text_part(const JsonValue& value);

/// Returns the model that the config.json `whole` describes. `fields` must read text_part(whole).
/// Keys that do not affect a training step are ignored.
///
/// The describer reads what this reader does not know. Model::warnings lists all omissions.
Model read_huggingface_model(const JsonValue& whole, Fields& fields, Problems& problems,
                             bool may_describe);

}  // namespace stepcast
