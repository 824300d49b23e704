// Reads the quantization_config of a Hugging Face config.json: the format of a checkpoint's
// weights.
#pragma once

#include <optional>
#include <string>

#include "sim/base/json_document.h"

namespace stepcast {

/// A checkpoint whose matrices are stored in a format that cannot be trained.
struct QuantizedCheckpoint {
  JsonValue config;    ///< the quantization_config; locates error messages in the file
  std::string format;  ///< for messages: "4-bit bitsandbytes"
  /// The value of training.base_weights for this format; empty if the format is not modeled.
  std::string base_weights = {};
};

/// Returns the quantization of a model file. Returns nothing if it has none, and for FP8 and MXFP4
/// checkpoints, which frameworks convert to 16 bits for training.
std::optional<QuantizedCheckpoint> quantized_checkpoint(const JsonValue& model_file);

}  // namespace stepcast
