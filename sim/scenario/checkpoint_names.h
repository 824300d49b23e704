// Infers a model's dimensions from the name of its checkpoint, without network access.
#pragma once

#include <optional>
#include <string>

#include "sim/plan/adapters.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the folder of the Hub repository `name`, such as "Qwen/Qwen3-8B", in the local Hugging
/// Face cache. Returns "" if the repository's config.json is not cached.
std::string cached_checkpoint(const std::string& name);

struct ModelOfName {
  std::string model = {};       ///< a shipped model; empty if none matches
  std::string assumption = {};  ///< a sentence that tells the user which model was matched
  /// True if the checkpoint name identifies the model itself. False if it only contains the model's
  /// name, as the output folder of a fine-tuning run might.
  bool is_exact = false;
};
/// Returns the shipped model that has the same dimensions as the checkpoint `name`. The name can be
/// a Hugging Face Hub name or a path, possibly with additions, as in
/// "out/Qwen3-8B-merged/checkpoint-500". A name that suggests changed dimensions, such as
/// "Qwen3-8B-pruned", matches no model.
ModelOfName shipped_model_for(const std::string& name, const Library& library);

/// Returns whether `name` is that of a model with a vision or audio tower.
bool names_multimodal_model(const std::string& name);

struct QuantizationOfName {
  bool is_quantized = false;
  /// The weight format. Unset if the name specifies no format or an unsupported one.
  std::optional<BaseWeights> format = {};
};
/// Returns how a checkpoint with a name such as "Llama-3.1-8B-bnb-4bit" stores its weights.
QuantizationOfName quantization_of_name(const std::string& name);

}  // namespace stepcast
