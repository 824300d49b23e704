// The border to cuDNN's attention, whose forward pass uses what ours can't: products of four warps
// and the copy engine of Hopper and its successors. In the emulation
// (tests/emulation/library_attention_plain.cpp) there is none.
#pragma once

#include <memory>

#include "kernels/cuda/ops/attention_kernels.h"
#include "kernels/cuda/ops/device_context.h"

namespace stepcast::cuda {

/// Its choice of a kernel is kept per shape and layout, and so is that it has none.
class LibraryAttention {
 public:
  explicit LibraryAttention(DeviceContext& context);
  ~LibraryAttention();
  LibraryAttention(const LibraryAttention&) = delete;
  LibraryAttention& operator=(const LibraryAttention&) = delete;

  /// As attention_forward(); T is Bf16 or Fp16, and all views lie at multiples of 16 bytes. False,
  /// and nothing is issued, where cuDNN has no kernel for it, or none that is faster than ours.
  template <typename T>
  bool forward(const AttentionShape& shape, const AttentionOperands<T>& operands);

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace stepcast::cuda
