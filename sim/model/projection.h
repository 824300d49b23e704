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
    kOther,   ///< a matrix that only `names` describes
    kByHead,  ///< a module that runs as one GEMM for each head
    kQkv,
    kAttentionOutput,
    kQueryDown,  ///< This and the next two are projections of latent attention.
    kKeyValueDown,
    kKeyValueUp,
    kGateUp,  ///< the fused gate and up-projection of an MLP; the gate comes first
    kUp,      ///< the up-projection of an MLP without a gate
    kDown,
    kRouter,
    kSharedGate,
    kLogits,
  };
  Kind kind = Kind::kNone;
  bool routed = false;  ///< The operator is a grouped GEMM over the rank's routed experts.
  /// The PyTorch names of the linear modules, such as "qkv" and "proj", in the model component that
  /// contains this operator. If null, the standard names of a language model apply.
  ModuleNames modules = {};
  /// Lists the linear modules that the matrix holds, as in "q_proj:0-1 k_proj:2 | linear_qkv". The
  /// numbers are the sections of WeightShape::joined that a module spans; without any it spans all.
  /// After a "|" come the names of other frameworks and families, and after a second one those that
  /// count only if a model lists them. If this is empty, the usual modules of `kind` apply.
  std::string names = {};
  /// The matrix holds further rows of an earlier matrix's module, so both share LoRA's matrix A.
  bool continues_module = false;
  bool splits_inputs = false;  ///< Tensor parallelism shards the matrix along its input features.
};

}  // namespace stepcast
