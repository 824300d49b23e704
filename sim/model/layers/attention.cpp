// Self-attention: projections and the core between them.
#include <numeric>
#include <utility>

#include "sim/model/layers/attention_core.h"
#include "sim/model/layers/heads.h"
#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

/// With fewer KV heads than ranks, Megatron-Core shards the projection evenly, all-gathers it and
/// takes its own heads.
bool gathers_heads(const GraphBuilder& graph) {
  return graph.shape().tp > graph.model().num_kv_heads && graph.shape().traits.packed_qkv;
}

/// Returns the width of this rank's output gate, or 0 if attention has none.
std::int64_t gate_width(const GraphBuilder& graph, const Heads& heads) {
  return graph.model().attention_output_gate ? heads.query * heads.dim : 0;
}

/// Queries, keys and values in one product. With an output gate, the gates follow the queries. If
/// the keys serve as values, they are projected once and copied.
TensorId add_projection(GraphBuilder& graph, TensorId input, const Heads& heads) {
  const std::int64_t tokens = graph.shape().tokens(), tp = graph.shape().tp;
  const std::int64_t queries = heads.query * heads.dim, gate = gate_width(graph, heads);
  const std::int64_t keys = heads.key * heads.dim;
  const std::int64_t own_keys =
      gathers_heads(graph) ? (graph.model().num_kv_heads * heads.dim + tp - 1) / tp : keys;
  const bool has_values = !graph.run().keys_as_values;
  std::vector sections = {queries, own_keys};
  if (has_values) sections.push_back(own_keys * heads.value_dim / heads.dim);
  if (gate > 0) sections.insert(sections.begin() + 1, gate);
  const char* const names = gate > 0     ? "q_proj:0-1 k_proj:2 v_proj:3 | linear_qkv"
                            : has_values ? ""
                                         : "q_proj:0 k_proj:1 | linear_qkv";
  const TensorId projected = graph.linear({.name = has_values ? "attention.qkv" : "attention.qk",
                                           .split = SplitAxis::kRows,
                                           .input = input,
                                           .rows = tokens,
                                           .inputs = graph.model().hidden_size,
                                           .outputs = std::reduce(sections.begin(), sections.end()),
                                           .bias = graph.model().qkv_bias,
                                           .sections = sections,
                                           .submodule = Submodule::kQkvProjection,
                                           .projection = Projection::Kind::kQkv,
                                           .names = names});
  const std::int64_t width = heads.projection();
  if (gathers_heads(graph))
    return add_gathered_shards(graph, "attention.gather", projected, tokens * (width + gate), true);
  if (has_values) return projected;
  const Layout dense = Layout::dense(tokens, keys);
  const TensorId values =
      add_pieces(graph, "attention.values", tokens * keys,
                 {{projected, Layout::columns_of(tokens, queries + keys, queries, keys), dense}});
  return add_pieces(graph, "attention.qkv", tokens * width,
                    {{projected, Layout::dense(tokens, queries + keys),
                      Layout::columns_of(tokens, width, 0, queries + keys)},
                     {values, dense, Layout::columns_of(tokens, width, queries + keys, keys)}});
}

/// Copies the gate out of a gated projection, and replaces `qkv` by the packed remainder.
TensorId take_gate(GraphBuilder& graph, TensorId& qkv, const Heads& heads) {
  const std::int64_t tokens = graph.shape().tokens(), queries = heads.query * heads.dim;
  const std::int64_t packed = heads.projection(), width = packed + queries;
  const auto columns = [&](std::int64_t row, std::int64_t first, std::int64_t count) {
    return Layout::columns_of(tokens, row, first, count);
  };
  const TensorId gate =
      add_pieces(graph, "attention.gate", tokens * queries,
                 {{qkv, columns(width, queries, queries), columns(queries, 0, queries)}});
  qkv = add_pieces(graph, "attention.ungated", tokens * packed,
                   {{qkv, columns(width, 0, queries), columns(packed, 0, queries)},
                    {qkv, columns(width, 2 * queries, heads.keys_width()),
                     columns(packed, queries, heads.keys_width())}});
  return gate;
}

/// Latent attention projects its gate from the hidden state. This must be the last operator that
/// reads `input`, because its collective writes the gradient to which the others then add.
TensorId add_latent_gate(GraphBuilder& graph, TensorId input, const Heads& heads) {
  return graph.linear({.name = "attention.gate",
                       .split = SplitAxis::kRows,
                       .input = input,
                       .rows = graph.shape().tokens(),
                       .inputs = graph.model().hidden_size,
                       .outputs = heads.results_width(),
                       .submodule = Submodule::kQkvProjection,
                       .names = "g_proj"});
}

TensorId add_output_projection(GraphBuilder& graph, TensorId context, const Heads& heads) {
  return graph.linear({.name = "attention.projection",
                       .split = SplitAxis::kColumns,
                       .input = context,
                       .rows = graph.shape().tokens(),
                       .inputs = heads.results_width(),
                       .outputs = graph.model().hidden_size,
                       .bias = graph.model().linear_bias || graph.model().attention_output_bias,
                       .ends_branch = true,
                       .submodule = Submodule::kAttentionProjection,
                       .projection = Projection::Kind::kAttentionOutput});
}

}  // namespace

AttentionCore packed_core(GraphBuilder& graph, TensorId qkv, const Heads& heads) {
  return {.queries = {qkv, heads.q()},
          .keys = {qkv, heads.k()},
          .values = {qkv, heads.v()},
          .batch = heads.batch,
          .heads = heads.query,
          .kv_heads = heads.key,
          .query_tokens = heads.tokens,
          .key_tokens = heads.tokens,
          .dim = heads.dim,
          .value_dim = heads.value_dim,
          .window = heads.window,
          .document = heads.document(heads.tokens),
          .causal = graph.model().causal,
          .sinks = add_sinks(graph, heads)};
}

/// Into a new tensor. The projection may stay alive beside it.
TensorId add_rotary(GraphBuilder& graph, const std::string& name, TensorId input,
                    const RotaryColumns& columns) {
  if (graph.model().position_embedding != PositionEmbedding::kRotary) return input;
  const std::int64_t tokens = graph.shape().tokens();
  const Layout all = Layout::dense(tokens, columns.width);
  KernelArguments arguments = positions_of(graph.shape());
  arguments.head_dim = columns.head_dim;
  arguments.rotated = columns.rotated;
  const TensorId output = graph.activation(name, tokens * columns.width);
  Operator op{
      .name = name,
      .inputs = {input},
      .outputs = {output},
      .forward = {graph.streaming(KernelKind::kRotaryForward, tokens * columns.rotated, 0,
                                  {value(input, all), value(output, all)}, arguments)},
      .backward = {graph.streaming(KernelKind::kRotaryBackward, tokens * columns.rotated, 0,
                                   {gradient(output, all), gradient(input, all)}, arguments)}};
  if (columns.keeps_input) op.saved = {input};
  graph.add(std::move(op));
  return output;
}

std::vector<WeightId> add_sinks(GraphBuilder& graph, const Heads& heads) {
  if (!graph.model().attention_sinks) return {};
  const WeightShape shape =
      weight_shard({.columns = heads.query}, SplitAxis::kColumns, graph.shape().tp);
  return {graph.weight({.name = "attention.sinks", .shape = shape})};
}

TensorId add_fused_core(GraphBuilder& graph, TensorId qkv, const Heads& heads) {
  return add_fused_attention(graph, packed_core(graph, qkv, heads));
}

TensorId add_attention(GraphBuilder& graph, TensorId input) {
  const Model& model = graph.model();
  const LocalShape& shape = graph.shape();
  const Heads heads(graph);
  if (model.grouped_output.is_used()) return add_compressed_attention(graph, input, heads);
  if (model.indexer.is_used())
    return add_output_projection(graph, add_sparse_attention(graph, input, heads), heads);
  const bool latent = model.latent_attention.is_used(), normal = model.qk_norm != QkNorm::kNone;
  TensorId qkv =
      latent ? add_latent_projections(graph, input, heads) : add_projection(graph, input, heads);
  TensorId gate = kNoTensor;
  if (model.attention_output_gate && latent) gate = add_latent_gate(graph, input, heads);
  const std::size_t first_of_core = graph.num_operators();
  if (model.attention_output_gate && !latent) gate = take_gate(graph, qkv, heads);
  const std::int64_t context_size = shape.tokens() * heads.results_width();
  // Unfused attention transposes its input and its result. Each transpose is a copy here.
  if (!shape.traits.flash_attention)
    qkv = add_copy(graph, "attention.split", qkv,
                   Layout::dense(1, shape.tokens() * heads.projection()));
  if (normal) qkv = add_qk_norm(graph, qkv, heads);
  // Values are a view of the projection and keep it alive, unless a copy has taken their place.
  const bool copies_values = (normal && !shape.traits.megatron_core) || shape.head_ranks > 1 ||
                             !shape.traits.packed_qkv || shape.traits.contiguous_qkv;
  if (!latent)
    qkv = add_rotary(graph, "attention.rotary", qkv,
                     {.width = heads.projection(),
                      .rotated = (heads.query + heads.key) * heads.dim,
                      .head_dim = heads.dim,
                      .keeps_input = !copies_values});
  TensorId context = kNoTensor;
  // PyTorch's SDPA runs a ring's steps even on all-gathered keys. It has no masks or sinks.
  const bool runs_ring = shape.traits.eager_ring && !shape.traits.flex_attention &&
                         heads.window == 0 && heads.document_share == 0 &&
                         !graph.model().attention_sinks;
  if (shape.cp > 1)
    context = shape.gathers_keys && !runs_ring ? add_context_parallel_core(graph, qkv)
                                               : add_exchanged_core(graph, qkv);
  else
    context = add_attention_core(graph, packed_core(graph, qkv, heads));
  // PyTorch's context_parallel returns its result with the heads first, so the model copies it.
  const bool heads_first = shape.traits.eager_ring && shape.cp > 1 && shape.head_ranks == 1;
  if (!shape.traits.flash_attention || heads_first)
    context = add_copy(graph, "attention.merge", context, Layout::dense(1, context_size));
  if (gate != kNoTensor) {
    const Layout all = Layout::dense(shape.tokens(), heads.results_width());
    graph.add(gate_operator(graph, "attention.gated", value(gate, all), value(context, all),
                            KernelArguments::Function::kSigmoid));
    context = graph.last_output();
  }
  graph.set_submodule(first_of_core, Submodule::kCoreAttention);
  return add_output_projection(graph, context, heads);
}

}  // namespace stepcast
