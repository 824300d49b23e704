// The layout of attention heads in packed QKV tensors.
#pragma once

#include <algorithm>
#include <cmath>

#include "sim/model/layers/graph_builder.h"

namespace stepcast {

/// This rank's heads and their layout. With fewer KV heads than ranks, KV heads are replicated. A
/// row of a packed tensor holds the queries of all heads, then the keys, then the values.
struct Heads {
  explicit Heads(const GraphBuilder& graph)
      : query(graph.model().num_heads / graph.shape().tp),
        key(std::max<std::int64_t>(1, graph.model().num_kv_heads / graph.shape().tp)),
        dim(graph.model().head_dim),
        value_dim(graph.model().latent_attention.is_used()
                      ? graph.model().latent_attention.value_head_dim
                  : graph.run().value_head_dim > 0 ? graph.run().value_head_dim
                                                   : dim),
        batch(graph.shape().batch),
        tokens(graph.shape().seq_len),
        window(graph.run().window),
        document_share(static_cast<double>(graph.shape().document) / static_cast<double>(tokens)) {
    const std::int64_t chunk = graph.run().chunk;
    if (chunk == 0 || chunk >= tokens) return;
    // If the attention chunks do not divide the sequence evenly, model them with a document mask.
    // This happens in vision encoders, whose windows are smaller at the edges of an image.
    if (tokens % chunk != 0) {
      document_share = static_cast<double>(chunk) / static_cast<double>(tokens);
      return;
    }
    batch *= tokens / chunk;  // each chunk acts as a separate sequence
    tokens = chunk;
    document_share =
        std::min(1.0, static_cast<double>(graph.shape().document) / static_cast<double>(chunk));
  }
  std::int64_t query, key;
  /// `dim` is the head size of queries and keys. `value_dim` is the head size of values and of the
  /// attention output.
  std::int64_t dim, value_dim;
  std::int64_t batch, tokens;  ///< number of sequences, and their unsharded length
  std::int64_t window;         ///< sliding window in tokens; 0: no window
  double document_share;       ///< document length / sequence length; 0: no document mask

  /// Returns the document length (AttentionDims::document) for an attention kernel with `keys`
  /// keys, or 0 without a document mask. The length is proportional to `keys`, because context
  /// parallelism shards each document separately, as in Transformer Engine.
  std::int64_t document(std::int64_t keys) const {
    if (document_share == 0) return 0;
    return std::max<std::int64_t>(1, std::llround(document_share * static_cast<double>(keys)));
  }
  /// Returns the width of the keys and values of one token on this rank.
  std::int64_t keys_width() const { return key * (dim + value_dim); }
  std::int64_t projection() const { return query * dim + keys_width(); }
  std::int64_t results_width() const { return query * value_dim; }
  float scale() const { return 1 / std::sqrt(static_cast<float>(dim)); }

  /// Returns the layout of one (`rows`, `side`) matrix per sequence and query head, where `side` is
  /// the head size. The tensor has `width` columns, and stores `heads` heads starting at element
  /// `first`. If there are more query heads than that, several of them share each stored head.
  Layout per_head(std::int64_t rows, std::int64_t first, std::int64_t width, std::int64_t side,
                  std::int64_t heads) const {
    return {.offset = first,
            .rows = rows,
            .columns = side,
            .row_stride = width,
            .outer = {.count = batch, .stride = rows * width},
            .inner = {.count = query, .stride = side},
            .repeat = query / heads};
  }
  Layout q() const { return per_head(tokens, 0, projection(), dim, query); }
  Layout k() const { return per_head(tokens, query * dim, projection(), dim, key); }
  Layout v() const { return per_head(tokens, (query + key) * dim, projection(), value_dim, key); }
  /// Returns the layout of the keys, or of the values, in a tensor that has no queries and `rows`
  /// tokens per sequence.
  Layout keys_or_values(std::int64_t rows, bool values) const {
    return per_head(rows, values ? key * dim : 0, keys_width(), values ? value_dim : dim, key);
  }

  /// Returns the AttentionDims of fused attention with these numbers of queries and keys.
  KernelDims attention(std::int64_t queries, std::int64_t keys) const {
    return {batch,
            query,
            key,
            queries,
            keys,
            dim,
            value_dim == dim ? 0 : value_dim,
            window < std::max(keys, document(keys)) ? window : 0,
            document(keys)};
  }
};

}  // namespace stepcast
