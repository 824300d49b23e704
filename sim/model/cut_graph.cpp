#include "sim/model/cut_graph.h"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "sim/base/error.h"
#include "sim/model/composition.h"

namespace stepcast {
namespace {

/// Calls `visit` with a reference to every tensor ID that is stored in an operator.
template <typename Op, typename Visit>
void for_each_tensor(Op& op, const Visit& visit) {
  for (auto* const list : {&op.inputs, &op.constants, &op.outputs, &op.saved, &op.inner})
    for (auto& tensor : *list) visit(tensor);
  visit(op.full);
  for (auto& exchange : op.exchanges)
    for (auto* const slot : {&exchange.from, &exchange.to, &exchange.more_from, &exchange.more_to})
      visit(slot->tensor);
  for (auto* const calls : {&op.forward, &op.backward, &op.wgrad})
    for (auto& call : *calls)
      for (auto& ref : call.operands)
        if (ref.source == OperandRef::Source::kTensor ||
            ref.source == OperandRef::Source::kGradient)
          visit(ref.id);
}

template <typename Op, typename Visit>
void for_each_weight(Op& op, const Visit& visit) {
  for (auto& weight : op.weights) visit(weight);
  for (auto* const calls : {&op.forward, &op.backward, &op.wgrad})
    for (auto& call : *calls)
      for (auto& ref : call.operands)
        if (ref.source == OperandRef::Source::kWeight ||
            ref.source == OperandRef::Source::kWeightGradient)
          visit(ref.id);
}

/// A tensor's live range: the indices of the first and the last operator that use it.
struct Life {
  std::uint32_t first = ~0u, last = 0;
};

std::vector<Life> lives_of(const OperatorGraph& graph) {
  std::vector<Life> lives(graph.tensors.size());
  for (std::uint32_t i = 0; i < graph.operators.size(); ++i) {
    const Operator& op = graph.operators[i];
    for_each_tensor(op, [&](TensorId tensor) {
      if (tensor == kNoTensor) return;
      lives[tensor].first = std::min(lives[tensor].first, i);
      lives[tensor].last = i;
    });
  }
  return lives;
}

/// Extracts the operators [begin, end) of a graph into a separate graph.
class GraphPiece {
 public:
  GraphPiece(const OperatorGraph& whole, std::uint32_t begin, std::uint32_t end)
      : whole_(whole),
        tensors_(whole.tensors.size(), kNoTensor),
        weights_(whole.weights.size(), kNoTensor) {
    for (std::uint32_t i = begin; i < end; ++i) {
      Operator op = whole.operators[i];
      for_each_tensor(op, [&](TensorId& tensor) { tensor = moved_tensor(tensor); });
      for_each_weight(op, [&](WeightId& weight) { weight = moved_weight(weight); });
      piece_.operators.push_back(std::move(op));
    }
  }

  OperatorGraph finish(const Stretch& stretch, TensorId input, TensorId output) && {
    piece_.name = stretch.name;
    piece_.recomputes = stretch.recomputes;
    piece_.frozen = stretch.frozen;
    piece_.input = moved_tensor(input);
    piece_.output = moved_tensor(output);
    for (const auto list : {&OperatorGraph::handed_over, &OperatorGraph::left})
      for (const TensorId tensor : whole_.*list)
        if (output == kNoTensor) (piece_.*list).push_back(moved_tensor(tensor));
    return std::move(piece_);
  }

 private:
  TensorId moved_tensor(TensorId tensor) {
    if (tensor == kNoTensor) return tensor;
    TensorId& moved = tensors_[tensor];
    if (moved != kNoTensor) return moved;
    moved = static_cast<TensorId>(piece_.tensors.size());
    piece_.tensors.push_back(whole_.tensors[tensor]);
    piece_.tensors.back().name = own_name(piece_.tensors.back().name, tensor_names_);
    return moved;
  }
  WeightId moved_weight(WeightId weight) {
    WeightId& moved = weights_[weight];
    if (moved != kNoTensor) return moved;
    moved = static_cast<WeightId>(piece_.weights.size());
    piece_.weights.push_back(whole_.weights[weight]);
    piece_.weights.back().name = own_name(piece_.weights.back().name, weight_names_);
    return moved;
  }
  /// Returns a unique version of `name`: the first use is unchanged ("conv1"), and later uses get a
  /// number ("conv1'2"). Operator ranges that are merged into one graph may repeat a layer name.
  static std::string own_name(const std::string& name, std::map<std::string, int>& uses) {
    const int number = ++uses[name];
    return number == 1 ? name : name + "'" + std::to_string(number);
  }

  const OperatorGraph& whole_;
  OperatorGraph piece_;
  std::vector<TensorId> tensors_;
  std::vector<WeightId> weights_;
  std::map<std::string, int> tensor_names_, weight_names_;
};

/// Returns the single tensor that the operators [begin, at) pass to later ones, or kNoTensor if
/// the graph cannot be split before operator `at`. Without a backward pass, they save nothing.
TensorId crossing_tensor(const OperatorGraph& whole, const std::vector<Life>& lives,
                         std::uint32_t begin, std::uint32_t at, bool has_backward) {
  TensorId found = kNoTensor;
  for (TensorId tensor = 0; tensor < lives.size(); ++tensor) {
    const Life& life = lives[tensor];
    if (life.first >= at || life.last < at) continue;
    if (found != kNoTensor || life.first < begin) return kNoTensor;
    found = tensor;
  }
  for (std::uint32_t i = begin; i < at && found != kNoTensor && has_backward; ++i)
    if (const auto& saved = whole.operators[i].saved;
        std::ranges::find(saved, found) != saved.end())
      return kNoTensor;
  return found;
}

bool are_alike(const Weight& a, const Weight& b) {
  const WeightShape &x = a.shape, &y = b.shape;
  return a.home == b.home && a.partial_gradient == b.partial_gradient && a.scaled == b.scaled &&
         x.rows == y.rows && x.columns == y.columns && x.matrices == y.matrices &&
         x.split == y.split && x.sections == y.sections && x.joined == y.joined &&
         x.initial == y.initial && x.deviation == y.deviation;
}

bool are_alike(const KernelCall& a, const KernelCall& b) {
  return a.kernel == b.kernel && a.arguments == b.arguments && a.needs_index == b.needs_index &&
         std::ranges::equal(a.operands, b.operands, [](const OperandRef& x, const OperandRef& y) {
           return x.source == y.source && x.id == y.id && x.layout == y.layout && x.add == y.add;
         });
}

bool are_alike(const Operator& a, const Operator& b) {
  const auto calls_are_alike = [](const std::vector<KernelCall>& x,
                                  const std::vector<KernelCall>& y) {
    return std::ranges::equal(
        x, y, [](const KernelCall& i, const KernelCall& j) { return are_alike(i, j); });
  };
  return a.inputs == b.inputs && a.constants == b.constants && a.outputs == b.outputs &&
         a.saved == b.saved && a.weights == b.weights && a.always_again == b.always_again &&
         a.attention_core == b.attention_core && a.role == b.role && a.layer_kind == b.layer_kind &&
         a.exchanges.size() == b.exchanges.size() && calls_are_alike(a.forward, b.forward) &&
         calls_are_alike(a.backward, b.backward) && calls_are_alike(a.wgrad, b.wgrad);
}

}  // namespace

std::vector<OperatorGraph> cut_graph(const OperatorGraph& whole,
                                     const std::vector<Stretch>& stretches) {
  const std::vector<Life> lives = lives_of(whole);
  const auto count = static_cast<std::uint32_t>(whole.operators.size());
  std::vector<OperatorGraph> pieces;
  std::uint32_t begin = 0;
  TensorId input = kNoTensor;
  for (std::size_t i = 0; begin < count;) {
    Stretch piece = stretches[i];
    TensorId output = kNoTensor;
    std::uint32_t end = count;
    while (++i < stretches.size() && stretches[i].first_operator < count) {
      const Stretch& next = stretches[i];
      const bool empty = next.first_operator == begin;
      const bool starts_training =
          piece.frozen && !next.frozen && std::ranges::all_of(pieces, &OperatorGraph::frozen);
      output = empty ? kNoTensor
                     : crossing_tensor(whole, lives, begin, next.first_operator, !starts_training);
      if (output != kNoTensor) {
        end = next.first_operator;
        break;
      }
      if (!empty && next.frozen != piece.frozen)
        throw Error(ErrorKind::kInput, "frozen and trained parts (" + piece.name + ", " +
                                           next.name + ") must be joined by a single tensor");
      piece.name = next.name;
      piece.recomputes = next.recomputes && (empty || piece.recomputes);
      piece.frozen = next.frozen;
    }
    pieces.push_back(GraphPiece(whole, begin, end).finish(piece, input, output));
    begin = end;
    input = output;
  }
  return pieces;
}

OperatorGraph without_unread_weights(OperatorGraph graph) {
  std::set<WeightId> read;
  for (const Operator& op : graph.operators)
    for_each_weight(op, [&](WeightId id) { read.insert(id); });
  const std::vector<Weight> all = std::exchange(graph.weights, {});
  std::vector<WeightId> moved;
  for (WeightId id = 0; id < all.size(); ++id) {
    moved.push_back(static_cast<WeightId>(graph.weights.size()));
    if (read.contains(id) || all[id].home != WeightHome::kGraph) graph.weights.push_back(all[id]);
  }
  for (Operator& op : graph.operators) for_each_weight(op, [&](WeightId& id) { id = moved[id]; });
  return graph;
}

bool are_alike(const OperatorGraph& one, const OperatorGraph& other) {
  return one.name == other.name &&
         part_of(one.operators.back()) == part_of(other.operators.back()) &&
         one.recomputes == other.recomputes && one.frozen == other.frozen &&
         one.input == other.input && one.output == other.output &&
         std::ranges::equal(one.tensors, other.tensors,
                            [](const Tensor& a, const Tensor& b) {
                              return a.elements == b.elements && a.dtype == b.dtype &&
                                     a.gradient_dtype == b.gradient_dtype;
                            }) &&
         std::ranges::equal(one.weights, other.weights,
                            [](const Weight& a, const Weight& b) { return are_alike(a, b); }) &&
         std::ranges::equal(one.operators, other.operators,
                            [](const Operator& a, const Operator& b) { return are_alike(a, b); });
}

}  // namespace stepcast
