// Reads the quantization_config of a Hugging Face config.json: the format of a checkpoint's
// weights.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/base/json_document.h"

namespace stepcast {

/// A checkpoint with quantized weight matrices, which cannot be trained directly.
struct QuantizedCheckpoint {
  /// The quantization_config object, whose file position is used in error messages.
  JsonValue config;
  std::string format;  ///< the format's name in messages, such as "4-bit bitsandbytes"
  /// The value of training.base_weights for this format; empty if the format is not modeled.
  std::string base_weights = {};
};

/// Returns the quantization format of the checkpoint that `model_file` describes, or nullopt if it
/// is not quantized. Also returns nullopt for FP8 and MXFP4 checkpoints, because frameworks convert
/// them to 16 bits for training.
std::optional<QuantizedCheckpoint> quantized_checkpoint(const JsonValue& model_file);

/// Adds a warning if a quantized checkpoint keeps layers in 16 bits, which is not modeled.
void name_unquantized_modules(const JsonValue& model_file, std::vector<Problem>& warnings);

}  // namespace stepcast
