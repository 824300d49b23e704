// The compressed attention of DeepSeek-V4 [DeepSeek-AI 2026]. Each token has one KV vector, which
// serves as both key and value for all heads. A query attends to the KV vectors in a short sliding
// window, and to compressed KV vectors that cover all earlier tokens. A compressed vector is a
// gated mean over a group of tokens.
//
// In layers with an indexer, consecutive groups overlap by half, and a query attends only to the
// top-k compressed vectors that the indexer selects.
//
// Context-parallel ranks all-gather the compressed vectors. No exchange is modeled for sliding
// windows that reach into the previous rank's tokens.
#include <algorithm>
#include <cstdint>
#include <numeric>
#include <string>

#include "sim/model/layers/layers.h"
#include "sim/model/layers/sparse_core.h"

namespace stepcast {
namespace {

class CompressedAttention {
 public:
  CompressedAttention(GraphBuilder& graph, const Heads& heads)
      : graph_(graph),
        model_(graph.model()),
        heads_(heads),
        tokens_(graph.shape().tokens()),
        ratio_(graph.run().compress_ratio),
        is_indexed_(ratio_ > 0 && model_.indexer.is_used() && graph.run().indexer) {}

  TensorId add(TensorId input) {
    const std::int64_t hidden = model_.hidden_size, rank = model_.latent_attention.query_rank;
    const TensorId latent =
        norm("attention.query_norm",
             project("attention.query_latent", "q_a_proj", input, hidden, {rank}), tokens_, rank);
    SparseCore core{.keys = add_keys(input),
                    .key_width = heads_.dim,
                    .value_width = heads_.dim,
                    .tokens_per_key = std::max<std::int64_t>(ratio_, 1),
                    .most_chosen = is_indexed_  ? model_.indexer.top_k
                                   : ratio_ > 0 ? graph_.shape().seq_len
                                                : 0,
                    .window = graph_.run().window};
    if (is_indexed_) core.index = add_index(input, latent);
    core.queries = add_queries(latent);
    // This attention uses one tensor as both keys and values, so RoPE has rotated the values too.
    // Apply the inverse rotation to the attention output.
    return add_output(rotate("attention.context", add_sparse_core(graph_, heads_, core),
                             heads_.query, heads_.dim));
  }

 private:
  /// Appends a linear layer. Set `of_indexer` for the projections of the sparse-attention indexer:
  /// they never use FP8 or FP4, and pass no gradient to their input.
  TensorId project(const std::string& name, const char* modules, TensorId input,
                   std::int64_t inputs, std::vector<std::int64_t> outputs,
                   bool of_indexer = false) {
    return graph_.linear({.name = name,
                          .input = input,
                          .rows = tokens_,
                          .inputs = inputs,
                          .outputs = std::reduce(outputs.begin(), outputs.end()),
                          .bias = model_.qkv_bias && !of_indexer,
                          .sections = outputs,
                          .of_data = of_indexer,
                          .full_precision = of_indexer,
                          .submodule = Submodule::kQkvProjection,
                          .names = modules});
  }

  TensorId norm(const std::string& name, TensorId input, std::int64_t rows, std::int64_t width) {
    return add_norm_of_rows(graph_, name, input, {.rows = rows, .width = width});
  }

  TensorId rotate(const std::string& name, TensorId input, std::int64_t heads, std::int64_t dim,
                  bool saves_input = false) {
    const std::int64_t side = std::min(model_.latent_attention.rotary_head_dim, dim);
    return add_rotary(graph_, name + ".rotary", input,
                      {.width = heads * dim,
                       .rotated = heads * side,
                       .head_dim = side,
                       .keeps_input = saves_input});
  }

  /// Appends the query projection, a per-head norm without learned weights, and RoPE. The norm is
  /// modeled with the cost of a copy, and its input is saved for the backward pass.
  TensorId add_queries(TensorId latent) {
    const std::size_t first = graph_.num_operators();
    const Layout all = Layout::dense(tokens_, heads_.query * heads_.dim);
    const TensorId projected = graph_.linear({.name = "attention.query",
                                              .input = latent,
                                              .rows = tokens_,
                                              .inputs = model_.latent_attention.query_rank,
                                              .outputs = all.columns,
                                              .names = "q_b_proj"});
    const TensorId normal = add_copy(graph_, "attention.head_norm", projected, all);
    const TensorId queries = rotate("attention.query", normal, heads_.query, heads_.dim, true);
    graph_.set_submodule(first, Submodule::kMlaUpProjection);
    return queries;
  }

  /// Appends the operators that compress every `ratio_` tokens into one key of `dim` elements, and
  /// all-gathers these keys across context-parallel ranks. Returns the keys of the full sequences.
  TensorId compress(const std::string& name, TensorId input, std::int64_t dim, bool of_indexer) {
    const std::int64_t width = (is_indexed_ ? 2 : 1) * dim;
    const std::int64_t rows = std::max<std::int64_t>(tokens_ / ratio_, 1);
    const TensorId gated = project(name, "kv_proj:0 gate_proj:1", input, model_.hidden_size,
                                   {width, width}, of_indexer);
    graph_.local_vector(name + ".position_bias", ratio_ * width, Initial::kZeros);
    const TensorId means = graph_.activation(name + ".means", rows * dim);
    const Layout from = Layout::dense(tokens_, 2 * width), to = Layout::dense(rows, dim);
    graph_.add({.name = name + ".means",
                .inputs = {gated},
                .outputs = {means},
                .saved = {gated},
                .forward = {graph_.streaming(KernelKind::kCopy, from.elements() / 2, 0,
                                             {value(gated, from), value(means, to)})},
                .backward = {graph_.streaming(KernelKind::kCopy, from.elements(), 0,
                                              {gradient(means, to), gradient(gated, from)})}});
    return add_all_gather(graph_, name + ".all", norm(name + ".norm", means, rows, dim),
                          graph_.shape().cp, "context");
  }

  /// Appends the key computation. Returns one tensor with the uncompressed keys of this rank's
  /// tokens, followed by the compressed keys if the layer has any.
  TensorId add_keys(TensorId input) {
    const std::int64_t dim = heads_.dim;
    const TensorId own = rotate(
        "attention.key",
        norm("attention.key_norm",
             project("attention.key", "kv_proj", input, model_.hidden_size, {dim}), tokens_, dim),
        1, dim);
    if (ratio_ == 0) return own;
    const TensorId compressed = compress("attention.compressor", input, dim, false);
    const Layout near = Layout::dense(1, tokens_ * dim);
    const std::int64_t far = graph_.size_of(compressed).value() / size_of(graph_.shape().storage());
    return add_pieces(
        graph_, "attention.keys", near.elements() + far,
        {{own, near, near},
         {compressed, Layout::dense(1, far), Layout::dense(1, far, near.elements())}});
  }

  IndexInputs add_index(TensorId input, TensorId latent) {
    const Indexer& indexer = model_.indexer;
    const TensorId queries =
        project("attention.index.query", "q_b_proj", latent, model_.latent_attention.query_rank,
                {indexer.heads * indexer.head_dim}, true);
    return {.queries = rotate("attention.index.query", queries, indexer.heads, indexer.head_dim),
            .keys = compress("attention.index.key", input, indexer.head_dim, true),
            .weights = project("attention.index.weights", "weights_proj", input, model_.hidden_size,
                               {indexer.heads}, true)};
  }

  TensorId add_output(TensorId context) {
    const auto [groups, rank] = model_.grouped_output;
    const std::int64_t inputs = heads_.query * heads_.dim / groups;
    const TensorId grouped = add_head_linear(graph_, {.name = "attention.groups",
                                                      .input = context,
                                                      .heads = groups,
                                                      .inputs = inputs,
                                                      .outputs = rank,
                                                      .columns = inputs,
                                                      .names = "o_a_proj"});
    return graph_.linear({.name = "attention.projection",
                          .input = grouped,
                          .rows = tokens_,
                          .inputs = groups * rank,
                          .outputs = model_.hidden_size,
                          .bias = model_.linear_bias || model_.attention_output_bias,
                          .ends_branch = true,
                          .submodule = Submodule::kAttentionProjection,
                          .names = "o_b_proj"});
  }

  GraphBuilder& graph_;
  const Model& model_;
  const Heads& heads_;
  std::int64_t tokens_;
  std::int64_t ratio_;
  bool is_indexed_;
};

}  // namespace

TensorId add_compressed_attention(GraphBuilder& graph, TensorId input, const Heads& heads) {
  return CompressedAttention(graph, heads).add(input);
}

}  // namespace stepcast
