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
    kQkv,  ///< queries, keys and values, in the sections of WeightShape::joined
    kAttentionOutput,
    kQuery,  ///< This and the next four belong to latent attention.
    kQueryDown,
    kQueryUp,
    kKeyValueDown,
    kKeyValueUp,
    kGateUp,  ///< The first half of the outputs is the gate.
    kUp,      ///< the up-projection of an MLP without a gate
    kDown,
    kRouter,
    kSharedGate,
    kLogits,
    kGatedQkv,       ///< queries, their output gates, keys and values
    kDeltaNetInput,  ///< q, k, v, the gate z, beta and the decay, in the sections of `joined`
    kKdaInput,       ///< q, k, v, beta and a full-rank output gate
    kMambaInput,
    kRecurrentOutput,  ///< the output projection of DeltaNet and Mamba-2
    kDecayDown,        ///< This and the next three are the low-rank gates of KDA.
    kDecayUp,
    kOutputGateDown,
    kOutputGateUp,
    kExpertLatentDown,
    kExpertLatentUp,
    kAttentionGate,  ///< the output gate of latent attention
  };
  Kind kind = Kind::kNone;
  bool routed = false;       ///< The operator is a grouped GEMM over the rank's routed experts.
  ModuleNames modules = {};  ///< null: the modules are named like those of a language model
};

}  // namespace stepcast
