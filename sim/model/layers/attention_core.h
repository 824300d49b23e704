// The attention core, for any layout of queries, keys and values. Self-attention reads all three
// from one packed tensor; cross-attention reads queries from one tensor, and keys and values from
// others.
#pragma once

#include <cmath>
#include <string>
#include <vector>

#include "sim/model/layers/heads.h"

namespace stepcast {

struct AttentionCore {
  struct Part {
    TensorId tensor = kNoTensor;
    Layout layout = {};  ///< a (tokens, head size) matrix per sequence and query head
  };

  std::string name = "attention";
  Part queries = {}, keys = {}, values = {};
  /// The number of sequences, and the numbers of query heads and KV heads on this rank.
  std::int64_t batch = 0, heads = 0, kv_heads = 0;
  std::int64_t query_tokens = 0, key_tokens = 0;  ///< queries and keys per sequence
  std::int64_t dim = 0, value_dim = 0;
  std::int64_t window = 0;  ///< sliding window in tokens; 0: no window
  /// The document length for attention over packed sequences; see AttentionDims::document. Unfused
  /// attention ignores it and computes all scores.
  std::int64_t document = 0;
  bool causal = false;
  std::vector<WeightId> sinks = {};
  /// An optional position-dependent bias that is added to the attention scores and has their shape.
  TensorId more_scores = kNoTensor;

  std::int64_t rows() const { return batch * query_tokens; }
  std::int64_t results_width() const { return heads * value_dim; }
  float scale() const { return 1 / std::sqrt(static_cast<float>(dim)); }
};

/// Returns the core of the queries, keys and values that `qkv` packs as `heads` says.
AttentionCore packed_core(GraphBuilder& graph, TensorId qkv, const Heads& heads);

/// Appends attention as one fused kernel (Dao 2023, FlashAttention-2). It saves queries, keys,
/// values, the result and one log-sum-exp per query and head. The result is (batch * query_tokens,
/// heads * value_dim), sequence by sequence.
TensorId add_fused_attention(GraphBuilder& graph, const AttentionCore& core);
/// Appends unfused attention: scores, softmax and context are each written to memory.
TensorId add_unfused_attention(GraphBuilder& graph, const AttentionCore& core);
/// Appends fused or unfused attention, whichever the simulated training framework uses.
TensorId add_attention_core(GraphBuilder& graph, const AttentionCore& core);

/// Returns the layout of a transposed GEMM operand.
Layout transposed(Layout layout);
/// Returns a batched GEMM that computes result (m, n) = a (m, k) b (k, n) for every sequence and
/// head.
KernelCall batched_product(const GraphBuilder& graph, KernelKind kind, const OperandRef& a,
                           const OperandRef& b, const OperandRef& result);

}  // namespace stepcast
