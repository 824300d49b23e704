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
    /// The fused input projection of Kimi Delta Attention (KDA), to q, k, v and beta. It also
    /// computes the output gate, unless that gate is low-rank.
    kKdaInput,
    kMambaInput,
    kRecurrentOutput,  ///< the output projection of DeltaNet and Mamba-2
    /// The four kinds from kDecayDown to kOutputGateUp are the down- and up-projections of the
    /// low-rank gates of Kimi Delta Attention.
    kDecayDown,
    kDecayUp,
    kOutputGateDown,
    kOutputGateUp,
    kExpertLatentDown,
    kExpertLatentUp,
    kAttentionGate,  ///< the output gate of latent attention
  };
  Kind kind = Kind::kNone;
  bool routed = false;  ///< The operator is a grouped GEMM over the rank's routed experts.
  /// The PyTorch names of the linear modules, such as "qkv" and "proj", in the model component that
  /// contains this operator. If null, the standard names of a language model apply.
  ModuleNames modules = {};
};

}  // namespace stepcast
