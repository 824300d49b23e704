// Handles model files that describe an already quantized checkpoint, by transferring the
// quantization format to the training settings.
#pragma once

#include "sim/base/json_fields.h"
#include "sim/plan/adapters.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Parses a value of training.base_weights, such as "nf4". Returns nullopt for an unknown name.
std::optional<BaseWeights> base_weights_named(std::string_view name);

/// If `model_file` describes a quantized checkpoint, sets training.base_weights to the checkpoint's
/// format. Adds a problem if the format is not supported, if the training has no LoRA adapters, or
/// if base_weights already specifies a different format.
void apply_quantized_model(const JsonValue& model_file, Training& training, Problems& problems);

/// Adds an "unsupported" problem if the distillation teacher's `model_file` describes a quantized
/// checkpoint.
void reject_quantized_teacher(const JsonValue& model_file, Problems& problems);

}  // namespace stepcast
