// Helpers with which the advice rules classify recorded operators and their tensors.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "sim/capture/record.h"

namespace stepcast::advice {

inline constexpr std::string_view kBatchNorms = "*_batch_norm batch_norm_stats";

enum class OperatorKind : std::uint8_t {
  kGemm,
  kConvolution,
  kAttention,  ///< a fused attention kernel
  kCompiled,
  kOpaque,  ///< a copy to or from the host, or another kernel that Inductor does not generate
  kEmpty,   ///< an operator such as aten.empty, which allocates but launches no kernel
  kFusable,
};

/// Returns the kind of an operator such as "aten.add_".
OperatorKind kind_of_operator(std::string_view name);
inline bool uses_tensor_cores(OperatorKind kind) { return kind <= OperatorKind::kAttention; }

/// Returns whether `op` belongs to the forward pass or to its recomputation.
inline bool is_forward(const RecordedOperator& op) {
  return op.phase == Phase::kForward || op.phase == Phase::kRecompute;
}
bool is_in_place(const RecordedOperator& op);

/// Calls `visit` with each input and output of `op` that is on the device.
template <typename Operator, typename Visit>
void for_each_tensor(Operator& op, Visit visit) {
  for (auto* tensors : {&op.inputs, &op.outputs})
    for (auto& tensor : *tensors)
      if (tensor.allocation != kNone) visit(tensor);
}

bool is_fp32(const RecordedTensor& tensor);
bool is_half(const RecordedTensor& tensor);
/// Returns the floating-point `tensor` with its dtype set to `dtype` and its size in bytes scaled
/// to match. The allocation ID is unchanged.
RecordedTensor with_dtype(RecordedTensor tensor, Dtype dtype);

/// left_of() and right_of() return the matrix operands of a GEMM. These are its last two inputs,
/// since a bias comes first.
inline const RecordedTensor& left_of(const RecordedOperator& gemm) {
  return gemm.inputs.rbegin()[1];
}
inline const RecordedTensor& right_of(const RecordedOperator& gemm) { return gemm.inputs.back(); }

/// Returns the prefix of the module path up to and including its `depth`-th numeric component, such
/// as "layers.3" for "layers.3.mlp.0" at depth 1. Returns "" if there are fewer numeric components.
std::string block_of(const std::string& module, int depth);

}  // namespace stepcast::advice
