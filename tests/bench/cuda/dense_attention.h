// Attention over tensors without gaps, token by token, as the graphs of cuDNN are told of them.
#pragma once

#include "kernels/cuda/ops/libraries/attention_graph_cudnn.h"

namespace stepcast::bench {

/// All in place but for their addresses.
inline cuda::AttentionTensors dense_tensors(const AttentionShape& s) {
  const auto of = [&](std::int64_t tokens, std::int64_t heads) {
    return HeadsView<const void>{nullptr, tokens * heads * s.head_dim, heads * s.head_dim,
                                 s.head_dim};
  };
  const HeadsView<const void> q = of(s.queries, s.heads), k = of(s.keys, s.kv_heads);
  return {.q = q, .k = k, .v = k, .out = q, .dout = q, .dq = q, .dk = k, .dv = k};
}

}  // namespace stepcast::bench
