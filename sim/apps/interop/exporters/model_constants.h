// Reads numerical constants, such as the RoPE base and the norm epsilon, from a model file or
// config.json. Exported jobs need them, but the Model struct omits them because they do not affect
// speed.
#pragma once

#include <optional>
#include <string>

#include "sim/model/model.h"

namespace stepcast {

/// The scaling of RoPE, with the names and defaults of Transformers' `rope_parameters`.
struct RopeScaling {
  std::string type;  ///< "llama3", "yarn" or another rope_type; empty if RoPE is not scaled
  double factor = 1;
  double original_positions = 0;  ///< the context length before scaling, or 0 if not specified
  double low_freq_factor = 1, high_freq_factor = 4;  ///< used only by the type "llama3"
  double beta_fast = 32, beta_slow = 1, mscale = 1, mscale_all_dim = 0;  ///< for YaRN
};

struct ModelConstants {
  /// The RoPE base frequency. Empty if the file has no base, or has different bases for different
  /// layer types.
  std::optional<double> rope_theta;
  double rotary_fraction = 1;  ///< fraction of each head's dimensions that RoPE rotates
  RopeScaling scaling;
  std::optional<double> norm_epsilon;
  std::optional<double> aux_loss_coefficient;   ///< weight of the MoE load-balancing loss; positive
  std::optional<double> routed_scaling_factor;  ///< multiplies the weights of the chosen experts
  std::optional<bool>
      normalizes_top_k;  ///< whether the chosen experts' weights sum to 1 before that
  /// The model's name if the constants come from a stepcast model file, and empty if they come from
  /// a config.json. The exported script names this model in a warning, because a checkpoint derived
  /// from the model may have different RoPE settings.
  std::string model_name;
};

/// Parses the constants from `config`, the text of a model file or config.json. An empty text gives
/// the defaults.
ModelConstants read_model_constants(const std::string& config);

/// Returns the model file of `model`, with the RoPE and norm constants of `source`, the model file
/// or config.json from which it derives.
std::string model_file_with_constants(const Model& model, const JsonValue& source);

/// Returns a sentence that names the model from which the RoPE settings were taken. Returns "" if
/// they are unknown or come from the checkpoint's own config.json.
std::string rope_origin_text(const ModelConstants& constants);

/// Describes `scaling` for a message, for example "yarn scaling of RoPE by a factor of 4".
std::string rope_scaling_text(const RopeScaling& scaling);

}  // namespace stepcast
