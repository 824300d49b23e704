// cuDNN's side of kernels/cuda/ops/libraries/library_attention.h: it has no kernel, so that ours
// run.
#include "kernels/cuda/ops/libraries/library_attention.h"
#include "kernels/shapes/element.h"

namespace stepcast::cuda {

struct LibraryAttention::State {};
LibraryAttention::LibraryAttention(DeviceContext& /*context*/) {}
LibraryAttention::~LibraryAttention() = default;

template <typename T>
bool LibraryAttention::forward(const AttentionShape& /*shape*/,
                               const AttentionOperands<T>& /*operands*/) {
  return false;
}

template bool LibraryAttention::forward(const AttentionShape&, const AttentionOperands<Bf16>&);
template bool LibraryAttention::forward(const AttentionShape&, const AttentionOperands<Fp16>&);

}  // namespace stepcast::cuda
