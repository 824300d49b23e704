// The table of Hugging Face model families that consist of attention and MLP or MoE layers. It
// serves users without Python, and takes no further family: the describer reads all others.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace stepcast {

/// The architecture of a model family: properties that its code in Transformers
/// (models/<model_type>/) determines, rather than its config.json.
struct Family {
  /// Bit flags for the ways in which a family's architecture differs from Llama's.
  enum Trait : std::uint32_t {
    kTied = 1U << 0,  ///< Input and output embeddings are tied by default.
    kLayerNorm = 1U << 1,
    kNoNormBias = 1U << 2,
    kFp32Norm = 1U << 3,
    kPostNorms = 1U << 4,
    kParallelBlock = 1U << 5,
    kUngatedMlp = 1U << 6,
    kGelu = 1U << 7,  ///< The default activation function is GELU.
    kLearnedPositions = 1U << 8,
    kAlibi = 1U << 9,
    kAllBiases = 1U << 10,     ///< All linear layers have a bias by default.
    kQkvBias = 1U << 11,       ///< The QKV projection has a bias by default.
    kNoOutputBias = 1U << 12,  ///< `attention_bias` does not apply to the output projection.
    kNormsPerHead = 1U << 13,  ///< per-head QK norms, unless `use_qk_norm` is false
    kNormsOfAllHeads = 1U << 14,
    kSinks = 1U << 15,
    kLatentAttention = 1U << 16,
    /// In a model with sliding-window layers, the full-attention layers have no RoPE.
    kNoRopeIfFull = 1U << 17,
    kExperts = 1U << 18,
    kSigmoidRouter = 1U << 19,
    kExpertBias = 1U << 20,
    kSharedGate = 1U << 21,
    kWindow = 1U << 22,  ///< The family uses the `sliding_window` key of its config.
  };

  std::string_view model_types;  ///< the family's `model_type` values, separated by spaces
  std::uint32_t traits = 0;
  /// The defaults of the family's configuration class in Transformers, as space-separated
  /// "key=integer" entries; booleans are 0 or 1. In a nested text config, sizes that are not listed
  /// here default to Llama's.
  std::string_view defaults = {};

  bool has(Trait trait) const { return (traits & trait) != 0; }
};

/// Returns the family that `model_type` belongs to, or null if it is unknown.
const Family* family_named(std::string_view model_type);

/// Returns Model::modules for `model_type`, separated by spaces.
std::string_view modules_of_family(std::string_view model_type);

}  // namespace stepcast
