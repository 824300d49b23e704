// The constants of a model file or a config.json that change what a model computes but not its
// speed, and that a Model therefore lacks.
#pragma once

#include <optional>
#include <string>

namespace stepcast {

/// The scaling of RoPE, with the names and defaults of Transformers' `rope_parameters`.
struct RopeScaling {
  std::string type;  ///< "llama3", "yarn" or another rope_type; empty: RoPE is not scaled
  double factor = 1;
  double original_positions = 0;  ///< the context length before scaling; 0: not stated
  double low_freq_factor = 1, high_freq_factor = 4;  ///< used only by the type "llama3"
  double beta_fast = 32, beta_slow = 1, mscale = 1, mscale_all_dim = 0;  ///< for YaRN
};

struct ModelConstants {
  /// The base of RoPE. It is absent if the file states none, or one for each kind of layer.
  std::optional<double> rope_theta;
  double rotary_fraction = 1;  ///< fraction of each head's dimensions that RoPE rotates
  RopeScaling scaling;
  std::optional<double> norm_epsilon;
  std::optional<double> aux_loss_coefficient;  ///< weight of the MoE load-balancing loss; positive
  /// The model's name if the constants come from a stepcast model file rather than a config.json. A
  /// model file is also used for checkpoints derived from that model, whose RoPE settings may
  /// differ.
  std::string model_name;
};

/// Parses the constants from `config`, the text of a model file or config.json. An empty text gives
/// the defaults.
ModelConstants read_model_constants(const std::string& config);

/// Returns a sentence that names the model from which the RoPE settings were taken. Returns "" if
/// they are unknown or come from the checkpoint's own config.json.
std::string rope_origin_text(const ModelConstants& constants);

/// Returns "yarn scaling of RoPE by a factor of 4" or the like.
std::string rope_scaling_text(const RopeScaling& scaling);

}  // namespace stepcast
