// Interface to cuDNN's attention. Its forward pass uses two features of Hopper and later GPUs that
// stepcast's kernel does not: warpgroup matrix instructions and the Tensor Memory Accelerator
// (TMA). Builds without cuDNN and the CUDA emulation use the stubs in attention_absent.cpp instead.
#pragma once

#include <memory>

#include "kernels/cuda/ops/attention_kernels.h"
#include "kernels/cuda/ops/device_context.h"

namespace stepcast::cuda {

/// Runs attention's forward pass with cuDNN. Caches cuDNN's kernel choice, or the lack of a kernel,
/// per shape and layout.
class LibraryAttention {
 public:
  explicit LibraryAttention(DeviceContext& context);
  ~LibraryAttention();
  LibraryAttention(const LibraryAttention&) = delete;
  LibraryAttention& operator=(const LibraryAttention&) = delete;

  /// Launches cuDNN's fused attention forward pass, a drop-in for attention_forward(). T is Bf16 or
  /// Fp16, and all views must be 16-byte aligned. Returns false and launches nothing if cuDNN has
  /// no kernel for the shape, or none that is faster than stepcast's.
  template <typename T>
  bool forward(const AttentionShape& shape, const AttentionOperands<T>& operands);

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace stepcast::cuda
