// The operators that DeepSeek Sparse Attention and the compressed attention of DeepSeek-V4 have in
// common. They can be simulated, but not executed.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "sim/model/layers/graph_builder.h"
#include "sim/model/layers/heads.h"

namespace stepcast {

/// All-gathers `input` among the `ranks` ranks of the group `over`, and reduce-scatters its
/// gradient.
TensorId add_all_gather(GraphBuilder& graph, const std::string& name, TensorId input,
                        std::int64_t ranks, const char* over);

/// A linear layer with a separate matrix for each of a rank's heads, or groups of heads.
struct HeadLinear {
  std::string name;
  TensorId input = kNoTensor;
  std::int64_t heads = 0;
  std::int64_t inputs = 0, outputs = 0;  ///< input and output features per head
  std::int64_t passed = 0;               ///< additional features per head that are copied unchanged
  /// The number of columns in the stored weight matrix, which equals either `inputs` or `outputs`.
  std::int64_t columns = 0;
  std::string names = {};         ///< Projection::names
  bool continues_module = false;  ///< Projection::continues_module
};

TensorId add_head_linear(GraphBuilder& graph, const HeadLinear& layer);

/// The inputs of sparse attention's indexer, which selects each query's keys and is trained to
/// match the attention probabilities.
struct IndexInputs {
  TensorId queries = kNoTensor, keys = kNoTensor, weights = kNoTensor;
};

/// Sparse multi-query attention: all heads share one key vector per token, and the first
/// `value_width` elements of that vector are also the value.
struct SparseCore {
  TensorId queries = kNoTensor, keys = kNoTensor;
  std::int64_t key_width = 0, value_width = 0;
  std::optional<IndexInputs> index = {};  ///< the indexer's inputs, if the layer has an indexer
  std::int64_t tokens_per_key = 1;        ///< tokens that are compressed into each candidate key
  std::int64_t most_chosen = 0;           ///< maximum number of candidate keys selected per query
  std::int64_t window = 0;  ///< number of recent tokens that each query also attends to
};

/// Appends the sparse attention operator: the indexer selects keys for each query, and the query
/// attends to them. Returns the output tensor, of shape (tokens, local heads x value_width).
TensorId add_sparse_core(GraphBuilder& graph, const Heads& heads, const SparseCore& core);

}  // namespace stepcast
