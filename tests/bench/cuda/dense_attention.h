// Describes contiguous, token-major attention tensors for cuDNN's graphs.
#pragma once

#include "kernels/cuda/ops/libraries/attention_graph_cudnn.h"

namespace stepcast::bench {

/// Returns the layouts of all tensors. The caller sets their addresses.
inline cuda::AttentionTensors dense_tensors(const AttentionShape& s) {
  const auto of = [&](std::int64_t tokens, std::int64_t heads, std::int64_t width) {
    return HeadsView<const void>{nullptr, tokens * heads * width, heads * width, width};
  };
  const HeadsView<const void> q = of(s.queries, s.heads, s.head_dim),
                              k = of(s.keys, s.kv_heads, s.head_dim);
  const HeadsView<const void> v = of(s.keys, s.kv_heads, s.values()),
                              out = of(s.queries, s.heads, s.values());
  return {.q = q, .k = k, .v = v, .out = out, .dout = out, .dq = q, .dk = k, .dv = v};
}

}  // namespace stepcast::bench
