// QK normalization, applied between the QKV projection and RoPE [Dehghani et al. 2023, ViT-22B,
// section 2].
#include "sim/model/layers/layers.h"

namespace stepcast {

TensorId add_qk_norm(GraphBuilder& graph, TensorId qkv, const Heads& heads) {
  const std::int64_t tokens = graph.shape().tokens(), width = heads.projection();
  const bool by_head = graph.model().qk_norm == QkNorm::kPerHead;
  std::vector<Piece> pieces;
  std::int64_t first = 0;
  const auto normalise = [&](const std::string& name, std::int64_t count) {
    const std::int64_t columns = count * heads.dim;
    const Layout at = Layout::columns_of(tokens, width, first, columns);
    const Layout dense = Layout::dense(tokens, columns);
    const TensorId own =
        add_pieces(graph, name, tokens * columns, {{.from = qkv, .at = at, .to = dense}});
    // All heads share the norm's weight, but each tensor-parallel rank holds only some heads. Mark
    // the weight's gradient as partial, so that it is summed across ranks.
    const TensorId normal = add_norm_of_rows(graph, name + "_norm", own,
                                             {.rows = by_head ? tokens * count : tokens,
                                              .width = by_head ? heads.dim : columns,
                                              .partial = graph.shape().tp > 1});
    pieces.push_back({.from = normal, .at = dense, .to = at});
    first += columns;
  };
  normalise("attention.query", heads.query);
  normalise("attention.key", heads.key);
  const Layout values = Layout::columns_of(tokens, width, first, width - first);
  pieces.push_back({.from = qkv, .at = values, .to = values});
  return add_pieces(graph, "attention.packed", tokens * width, pieces);
}

}  // namespace stepcast
