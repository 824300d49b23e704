// cuDNN's attention in both passes, as frameworks run it. Only the profiler uses it, so the
// log-sum-exp is internal and is not passed from a forward to a backward pass.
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
  /// q, k, v and out, then dout, dq, dk and dv in the backward pass; aligned to 16 bytes.
  std::vector<HeadsView<const void>> tensors{};
  /// The numbers of keys and queries of each document in a sequence; empty without a document mask.
  std::vector<std::int64_t> document_keys{}, document_queries{};
};

/// Caches one execution plan per shape and layout.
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
