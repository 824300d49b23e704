// Multi-head latent attention: queries, keys and values are projected from low-rank latent vectors
// [DeepSeek-V2, section 2.1]. The down-projections are replicated on all tensor-parallel ranks, and
// the up-projections are sharded by heads [Megatron-LM, multi_latent_attention.py]. The RoPE part
// of the key is projected from the hidden state and shared by all heads.
#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

class LatentProjections {
 public:
  LatentProjections(GraphBuilder& graph, const Heads& heads)
      : graph_(graph),
        latent_(graph.model().latent_attention),
        heads_(heads.query),
        local_(graph.shape().local_tokens()),
        tokens_(graph.shape().tokens()),
        packed_(heads.projection()) {}

  /// Adds the QKV projections of latent attention, and returns their packed output. Each row holds
  /// the queries of all heads, then the keys, then the values. Within each query and key head, the
  /// RoPE elements come first.
  TensorId add(TensorId input) {
    const std::int64_t still = latent_.head_dim, turning = latent_.rotary_head_dim;
    const std::size_t first = graph_.num_operators();
    // Add the KV down-projection before the query projection, so that the backward pass runs the
    // query projection first. If that projection is sharded, its collective overwrites the gradient
    // of `input`, which would erase any earlier contribution.
    const TensorId down =
        add_latent_down(graph_, "attention.latent", Projection::Kind::kKeyValueDown, input,
                        latent_.key_value_rank + turning);
    const TensorId queries = add_rotary(
        graph_, "attention.query.rotary", add_queries(input),
        {.width = heads_ * (still + turning), .rotated = heads_ * turning, .head_dim = turning});
    const TensorId turned = add_rotary(graph_, "attention.key.rotary", add_shared_keys(down),
                                       {.width = turning, .rotated = turning, .head_dim = turning});
    const TensorId packed = pack(queries, turned, add_keys_and_values(down));
    graph_.set_submodule(first, Submodule::kMlaUpProjection);
    return packed;
  }

 private:
  /// Returns the queries: the RoPE elements of all heads, followed by their other elements.
  TensorId add_queries(TensorId input) {
    const std::int64_t still = latent_.head_dim, turning = latent_.rotary_head_dim;
    GraphBuilder::Linear layer{.name = "attention.query",
                               .split = SplitAxis::kRows,
                               .input = input,
                               .rows = tokens_,
                               .inputs = graph_.model().hidden_size,
                               .outputs = heads_ * (still + turning),
                               .sections = {heads_ * turning, heads_ * still},
                               .names = "q_proj | linear_q_proj"};
    if (latent_.query_rank > 0) {
      const TensorId down =
          add_latent_down(graph_, "attention.query_latent", Projection::Kind::kQueryDown, input,
                          latent_.query_rank);
      layer.input = add_norm_of_width(graph_, "attention.query_norm", down, latent_.query_rank);
      layer.inputs = latent_.query_rank;
      layer.names = "q_b_proj | linear_q_up_proj";
    }
    return graph_.linear(layer);
  }

  /// Returns the non-RoPE key elements of all heads, followed by all values.
  TensorId add_keys_and_values(TensorId down) {
    const std::int64_t rank = latent_.key_value_rank, width = rank + latent_.rotary_head_dim;
    const TensorId latent = add_pieces(graph_, "attention.latent.content", local_ * rank,
                                       {{.from = down,
                                         .at = Layout::columns_of(local_, width, 0, rank),
                                         .to = Layout::dense(local_, rank)}});
    return graph_.linear({.name = "attention.key_value",
                          .split = SplitAxis::kRows,
                          .input = add_norm_of_width(graph_, "attention.latent_norm", latent, rank),
                          .rows = tokens_,
                          .inputs = rank,
                          .outputs = heads_ * (latent_.head_dim + latent_.value_head_dim),
                          .sections = {heads_ * latent_.head_dim, heads_ * latent_.value_head_dim},
                          .projection = Projection::Kind::kKeyValueUp});
  }

  /// Returns the RoPE part of the key, which all heads share. It is a slice of `down`, the output
  /// of the KV down-projection. Its gradient is summed across tensor-parallel ranks, because each
  /// rank computes only the contribution of its own heads.
  TensorId add_shared_keys(TensorId down) {
    using enum SlotExchange::When;
    using enum CollectiveKind;
    const std::int64_t side = latent_.rotary_head_dim, first = latent_.key_value_rank;
    const TensorId all = graph_.activation("attention.key.shared", tokens_ * side);
    Operator op{.name = "attention.key.shared", .inputs = {down}, .outputs = {all}};
    TensorId own = all;
    if (graph_.shape().splits_sequence()) {
      op.full = own = graph_.activation("attention.key.shared.own", local_ * side);
      op.exchanges = {{.when = kAfterForward, .kind = kAllGather, .from = {own}, .to = {all}},
                      {.when = kBeforeBackward,
                       .kind = kReduceScatter,
                       .from = {all, true},
                       .to = {own, true}}};
    } else if (graph_.shape().tp > 1) {
      op.exchanges = {all_reduce_in_place(kBeforeBackward, {all, true})};
    }
    const Layout at = Layout::columns_of(local_, first + side, first, side);
    const Layout dense = Layout::dense(local_, side);
    op.forward = {graph_.streaming(KernelKind::kCopy, local_ * side, 0,
                                   {value(down, at), value(own, dense)})};
    op.backward = {graph_.streaming(KernelKind::kCopy, local_ * side, 0,
                                    {gradient(own, dense), gradient(down, at)})};
    graph_.add(std::move(op));
    return all;
  }

  /// Returns a layout that selects `side` columns per head from a tensor with `width` columns. The
  /// columns of head h start at `first` + h * `step`.
  Layout of_heads(std::int64_t first, std::int64_t side, std::int64_t step,
                  std::int64_t width) const {
    return {.offset = first,
            .rows = tokens_,
            .columns = side,
            .row_stride = width,
            .inner = {.count = heads_, .stride = step}};
  }

  TensorId pack(TensorId queries, TensorId turned, TensorId keys_and_values) {
    const std::int64_t still = latent_.head_dim, turning = latent_.rotary_head_dim;
    const std::int64_t side = still + turning, values = heads_ * latent_.value_head_dim;
    const std::int64_t query_width = heads_ * side, key_width = heads_ * still + values;
    Layout shared = of_heads(0, turning, 0, turning);
    shared.repeat = heads_;
    return add_pieces(
        graph_, "attention.packed", tokens_ * packed_,
        {{queries, of_heads(0, turning, turning, query_width), of_heads(0, turning, side, packed_)},
         {queries, of_heads(heads_ * turning, still, still, query_width),
          of_heads(turning, still, side, packed_)},
         {turned, shared, of_heads(query_width, turning, side, packed_)},
         {keys_and_values, of_heads(0, still, still, key_width),
          of_heads(query_width + turning, still, side, packed_)},
         {keys_and_values, Layout::columns_of(tokens_, key_width, heads_ * still, values),
          Layout::columns_of(tokens_, packed_, 2 * query_width, values)}});
  }

  GraphBuilder& graph_;
  const LatentAttention& latent_;
  std::int64_t heads_, local_, tokens_;
  std::int64_t packed_;  ///< the number of columns in the packed QKV tensor
};

}  // namespace

TensorId add_latent_down(GraphBuilder& graph, const std::string& name, Projection::Kind kind,
                         TensorId input, std::int64_t width) {
  return graph.linear({.name = name,
                       .input = input,
                       .rows = graph.shape().local_tokens(),
                       .inputs = graph.model().hidden_size,
                       .outputs = width,
                       .bias = graph.model().qkv_bias,
                       .submodule = Submodule::kQkvProjection,
                       .projection = kind});
}

TensorId add_latent_projections(GraphBuilder& graph, TensorId input, const Heads& heads) {
  return LatentProjections(graph, heads).add(input);
}

}  // namespace stepcast
