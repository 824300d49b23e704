// The config.json that Hugging Face keeps beside a model's weights, read as a model. Such a file
// says sizes; the rest (norms, biases, gates, positions) follows from its model_type, by the table
// in huggingface.cpp. To read another family: a row there, and its parameter count in the test.
#pragma once

#include "sim/model/model.h"

namespace stepcast {

/// By keys that no model file of ours has.
bool is_huggingface_config(const JsonValue& value);

/// Models that read images as well (llama4, gemma3) say their text model in an object of its own:
/// returns that object, and for all other models the value itself.
JsonValue text_part(const JsonValue& value);

/// Reads the sizes and fills in what the family has. Keys that say nothing of a training step are
/// passed over. Reports a family that is not in the table as unsupported.
Model read_huggingface_model(Fields& fields);

}  // namespace stepcast
