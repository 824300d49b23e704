// DeepSeek Sparse Attention [DeepSeek-AI 2025, DeepSeek-V3.2, section 2.1]. An indexer scores all
// earlier tokens, and each query attends only to the top-k tokens. Attention runs directly on the
// latent KV vectors, which all heads share. To allow this, the key up-projection is applied to the
// queries, and the value up-projection to the attention output.
//
// The indexer is replicated on every tensor-parallel rank. It is trained to match the attention
// probabilities, and passes no gradient to its inputs.
#include <algorithm>
#include <cmath>
#include <utility>

#include "sim/compute/mixer_work.h"
#include "sim/model/layers/layers.h"
#include "sim/model/layers/sparse_core.h"

namespace stepcast {
namespace {

class SparseAttention {
 public:
  SparseAttention(GraphBuilder& graph, const Heads& heads)
      : graph_(graph),
        shape_(graph.shape()),
        latent_(graph.model().latent_attention),
        indexer_(graph.model().indexer),
        heads_(heads),
        key_width_(latent_.key_value_rank + latent_.rotary_head_dim) {}

  TensorId add(TensorId input) {
    const std::int64_t hidden = graph_.model().hidden_size;
    const TensorId keys = add_keys(input);
    const TensorId query_latent =
        add_norm_of_width(graph_, "attention.query_norm",
                          add_latent_down(graph_, "attention.query_latent",
                                          Projection::Kind::kQueryDown, input, latent_.query_rank),
                          latent_.query_rank);
    SparseCore core{.keys = keys,
                    .key_width = key_width_,
                    .value_width = latent_.key_value_rank,
                    .most_chosen = indexer_.top_k};
    const std::int64_t width = indexer_.heads * indexer_.head_dim;
    if (graph_.run().indexer)
      core.index = {.queries = rotate("attention.index.query",
                                      index_input("attention.index.query", "wq_b", query_latent,
                                                  latent_.query_rank, width),
                                      width, indexer_.heads),
                    .keys = add_index_keys(input),
                    .weights = index_input("attention.index.weights", "weights_proj", input, hidden,
                                           indexer_.heads)};
    core.queries = add_queries(query_latent);
    const TensorId results = add_sparse_core(graph_, heads_, core);
    return by_head("attention.value_up", results, latent_.key_value_rank, latent_.value_head_dim,
                   0);
  }

 private:
  TensorId rotate(const std::string& name, TensorId input, std::int64_t width, std::int64_t heads) {
    const std::int64_t side = latent_.rotary_head_dim;
    return add_rotary(graph_, name + ".rotary", input,
                      {.width = width, .rotated = std::min(heads * side, width), .head_dim = side});
  }

  TensorId gather_sequence(const std::string& name, TensorId input) {
    return add_all_gather(graph_, name + ".gathered", input,
                          shape_.splits_sequence() ? shape_.tp : 1, "tensor");
  }
  /// Applies RoPE to this rank's keys `own`, and returns the all-gathered keys of all tokens.
  TensorId all_keys(const std::string& name, TensorId own, std::int64_t width) {
    return add_all_gather(graph_, name + ".all", rotate(name, gather_sequence(name, own), width, 1),
                          shape_.cp, "context");
  }

  /// Appends the keys. Each is the normalized latent vector, followed by the RoPE elements.
  TensorId add_keys(TensorId input) {
    const std::int64_t rows = shape_.local_tokens(), rank = latent_.key_value_rank;
    const TensorId both = add_latent_down(graph_, "attention.latent",
                                          Projection::Kind::kKeyValueDown, input, key_width_);
    const Layout content = Layout::columns_of(rows, key_width_, 0, rank),
                 dense = Layout::dense(rows, rank);
    const Layout rotary = Layout::columns_of(rows, key_width_, rank, latent_.rotary_head_dim);
    const TensorId normal = add_norm_of_width(
        graph_, "attention.latent_norm",
        add_pieces(graph_, "attention.latent.content", rows * rank, {{both, content, dense}}),
        rank);
    return all_keys("attention.keys",
                    add_pieces(graph_, "attention.keys", rows * key_width_,
                               {{normal, dense, content}, {both, rotary, rotary}}),
                    key_width_);
  }

  TensorId index_projection(const std::string& name, const char* module, TensorId input,
                            std::int64_t inputs, std::int64_t outputs) {
    return graph_.linear({.name = name,
                          .input = input,
                          .rows = shape_.local_tokens(),
                          .inputs = inputs,
                          .outputs = outputs,
                          .of_data = true,
                          .full_precision = true,
                          .names = module});
  }
  TensorId index_input(const std::string& name, const char* module, TensorId input,
                       std::int64_t inputs, std::int64_t outputs) {
    return gather_sequence(name, index_projection(name, module, input, inputs, outputs));
  }
  /// Appends the key projection of the indexer, which selects the tokens that sparse attention
  /// attends to. Its keys always use a LayerNorm with a bias, whatever norm the rest of the model
  /// uses.
  TensorId add_index_keys(TensorId input) {
    Model with_layer_norm = graph_.model();
    with_layer_norm.norm = Norm::kLayerNorm;
    with_layer_norm.norm_bias = true;
    const GraphBuilder::Scope scope(graph_, with_layer_norm, shape_);
    const TensorId keys = index_projection("attention.index.key", "wk", input,
                                           with_layer_norm.hidden_size, indexer_.head_dim);
    return all_keys("attention.index.key",
                    add_norm_of_width(graph_, "attention.index.key_norm", keys, indexer_.head_dim),
                    indexer_.head_dim);
  }

  /// Appends the query projection and RoPE. Then applies the key up-projection to the queries
  /// (weight absorption), so that they can attend directly to the latent KV vectors. Returns these
  /// queries.
  TensorId add_queries(TensorId query_latent) {
    const std::size_t first = graph_.num_operators();
    const std::int64_t width = heads_.query * heads_.dim;
    const TensorId queries = graph_.linear({.name = "attention.query",
                                            .split = SplitAxis::kRows,
                                            .input = query_latent,
                                            .rows = shape_.tokens(),
                                            .inputs = latent_.query_rank,
                                            .outputs = width,
                                            .names = "q_b_proj | linear_q_up_proj"});
    const TensorId absorbed =
        by_head("attention.key_up", rotate("attention.query", queries, width, heads_.query),
                latent_.head_dim, latent_.key_value_rank, latent_.rotary_head_dim);
    graph_.set_submodule(first, Submodule::kMlaUpProjection);
    return absorbed;
  }

  /// Projects `in` features of each head to `out` features with a per-head matrix. Another `passed`
  /// features per head are copied unchanged. Only the first half of kv_b_proj passes any.
  TensorId by_head(const std::string& name, TensorId input, std::int64_t in, std::int64_t out,
                   std::int64_t passed) {
    return add_head_linear(graph_, {.name = name,
                                    .input = input,
                                    .heads = heads_.query,
                                    .inputs = in,
                                    .outputs = out,
                                    .passed = passed,
                                    .columns = latent_.key_value_rank,
                                    .names = "kv_b_proj | linear_kv_up_proj",
                                    .continues_module = passed == 0});
  }

  GraphBuilder& graph_;
  const LocalShape& shape_;
  const LatentAttention& latent_;
  const Indexer& indexer_;
  const Heads& heads_;
  std::int64_t key_width_;
};

}  // namespace

TensorId add_sparse_attention(GraphBuilder& graph, TensorId input, const Heads& heads) {
  return SparseAttention(graph, heads).add(input);
}

}  // namespace stepcast
