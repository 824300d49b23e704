// Assembles a tensor from column ranges of other tensors.
#include <algorithm>

#include "sim/model/layers/layers.h"

namespace stepcast {

TensorId add_pieces(GraphBuilder& graph, const std::string& name, std::int64_t elements,
                    const std::vector<Piece>& pieces) {
  const TensorId output = graph.activation(name, elements);
  Operator op{.name = name, .outputs = {output}};
  std::vector<OperandRef> copies, gradients;
  for (const Piece& piece : pieces) {
    if (std::ranges::find(op.inputs, piece.from) == op.inputs.end())
      op.inputs.push_back(piece.from);
    copies.insert(copies.end(), {value(piece.from, piece.at), value(output, piece.to)});
    gradients.insert(gradients.end(), {gradient(output, piece.to), gradient(piece.from, piece.at)});
  }
  op.forward = {graph.streaming(KernelKind::kCopy, elements, 0, std::move(copies))};
  op.backward = {graph.streaming(KernelKind::kCopy, elements, 0, std::move(gradients))};
  graph.add(std::move(op));
  return output;
}

TensorId add_copy(GraphBuilder& graph, const std::string& name, TensorId input, const Layout& all) {
  return add_pieces(graph, name, all.elements(), {{.from = input, .at = all, .to = all}});
}

TensorId add_gathered_shards(GraphBuilder& graph, const std::string& name, TensorId input,
                             std::int64_t own, bool sums_gradient) {
  const std::int64_t part = graph.size_of(input).value() / size_of(graph.shape().storage());
  const TensorId shard = graph.activation(name + ".shard", part);
  const TensorId whole = graph.activation(name + ".whole", part * graph.shape().tp);
  const TensorId output = graph.activation(name, own);
  const Layout in_shard = Layout::dense(1, part), in_own = Layout::dense(1, own);
  const auto copy = [&](const OperandRef& from, const OperandRef& to) {
    return graph.streaming(KernelKind::kCopy, to.layout.elements(), 0, {from, to});
  };
  Operator op{.name = name, .inputs = {input}, .outputs = {output}, .inner = {shard, whole}};
  const auto exchange = [&](SlotExchange::When when, CollectiveKind kind, Slot from, Slot to) {
    op.exchanges.push_back(
        {.when = when, .kind = kind, .from = from, .to = to, .begin = 1, .end = 1});
  };
  op.forward = {copy(value(input, in_shard), value(shard, in_shard)),
                copy(value(whole, in_own), value(output, in_own))};
  exchange(SlotExchange::When::kAmidForward, CollectiveKind::kAllGather, {shard}, {whole});
  if (sums_gradient) {
    op.backward = {copy(gradient(output, in_own), value(whole, in_own)),
                   copy(value(shard, in_shard), gradient(input, in_shard))};
    exchange(SlotExchange::When::kAmidBackward, CollectiveKind::kReduceScatter, {whole}, {shard});
  } else {
    op.backward = {copy(gradient(output, in_shard), gradient(input, in_shard))};
  }
  graph.add(std::move(op));
  return output;
}

}  // namespace stepcast
