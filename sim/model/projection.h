// Identifies the linear modules of a transformer, so that adapters and quantization can select
// them.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace stepcast {

/// The PyTorch names of a model component's linear modules, such as "qkv" and "proj".
using ModuleNames = std::shared_ptr<const std::vector<std::string>>;

/// The role of a linear operator in the model. The operator's first weight is its matrix.
struct Projection {
  enum class Kind : std::uint8_t {
    kNone,
    /// The fused query, key and value projection; WeightShape::joined lists the three widths.
    kQkv,
    kAttentionOutput,
    kQuery,  ///< kQuery through kKeyValueUp are the projections of latent attention.
    kQueryDown,
    kQueryUp,
    kKeyValueDown,
    kKeyValueUp,
    kGateUp,  ///< the fused gate and up-projection of an MLP; the gate comes first
    kUp,      ///< the up-projection of an MLP without a gate
    kDown,
    kRouter,
    kSharedGate,
    kLogits,
    kGatedQkv,  ///< the fused projection to queries, output gates, keys and values
    /// DeltaNet's fused projection to q, k, v, the gate z, beta and the decay. WeightShape::joined
    /// lists their widths.
    kDeltaNetInput,
    /// KDA's fused projection to q, k, v, beta and, if it has full rank, the output gate.
    kKdaInput,
    kMambaInput,
    kRecurrentOutput,  ///< the output projection of DeltaNet and Mamba-2
    kDecayDown,        ///< kDecayDown through kOutputGateUp are KDA's low-rank gates.
    kDecayUp,
    kOutputGateDown,
    kOutputGateUp,
    kExpertLatentDown,
    kExpertLatentUp,
    kAttentionGate,  ///< the output gate of latent attention
  };
  Kind kind = Kind::kNone;
  bool routed = false;  ///< The operator is a grouped GEMM over the rank's routed experts.
  /// The module names of the enclosing component, or null to use the standard names of a language
  /// model.
  ModuleNames modules = {};
};

}  // namespace stepcast
