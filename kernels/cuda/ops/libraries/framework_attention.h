// Runs the forward and backward passes of cuDNN attention the way training frameworks do, so that
// the profiler can time them. Since only the timing matters, the backward pass reads a placeholder
// log-sum-exp instead of the forward pass's result.
#pragma once

#include <memory>
#include <vector>

#include "kernels/cuda/ops/device_context.h"
#include "kernels/shapes/attention.h"
#include "sim/base/dtype.h"

namespace stepcast::cuda {

struct FrameworkAttentionCall {
  AttentionShape shape;
  Dtype dtype = Dtype::kBf16;  ///< kBf16 or kFp16
  bool backward = false;
  /// The operands, in the order q, k, v, out. For the backward pass, they are followed by dout, dq,
  /// dk and dv. All must be aligned to 16 bytes.
  std::vector<HeadsView<const void>> tensors{};
  /// The numbers of keys and queries of each document in a sequence; empty without a document mask.
  std::vector<std::int64_t> document_keys{}, document_queries{};
};

/// Runs cuDNN attention for the profiler, and caches one cuDNN execution plan per shape and layout.
class FrameworkAttention {
 public:
  explicit FrameworkAttention(DeviceContext& context);
  ~FrameworkAttention();
  FrameworkAttention(const FrameworkAttention&) = delete;
  FrameworkAttention& operator=(const FrameworkAttention&) = delete;

  /// Enqueues the call. Throws Error(kUnsupported) if cuDNN has no kernel for it.
  void run(const FrameworkAttentionCall& call);

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace stepcast::cuda
