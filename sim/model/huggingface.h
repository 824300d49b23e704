// Reads a Hugging Face config.json as a model. The file gives the sizes; the rest (norms, biases,
// gates, positions) follows from its model_type, by the table in huggingface.cpp. To support
// another family, add it to that table and its parameter count to the test.
#pragma once

#include "sim/model/model.h"

namespace stepcast {

/// Detects a Hugging Face config by keys that stepcast's model files do not have.
bool is_huggingface_config(const JsonValue& value);

/// Returns the nested text model of a multimodal config (llama4, gemma3), or else `value` itself.
JsonValue text_part(const JsonValue& value);

/// Returns the model that a Hugging Face config.json describes: reads the sizes, and derives the
/// architecture from model_type. Keys that do not affect a training step are ignored. Reports an
/// unknown model_type as unsupported.
Model read_huggingface_model(Fields& fields);

}  // namespace stepcast
