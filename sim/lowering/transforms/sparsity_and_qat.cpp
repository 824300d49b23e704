#include "sim/lowering/transforms/sparsity_and_qat.h"

#include <string>
#include <utility>

#include "sim/plan/weight_options.h"

namespace stepcast {
namespace {

using Source = OperandRef::Source;

/// Of the operands of a product: what it multiplies, and by which weight.
constexpr std::size_t kInput = 0, kWeight = 1;

/// A linear layer has one product in each pass.
bool is_linear(const Operator& op) {
  return op.forward.size() == 1 && op.forward.front().kernel.kind == KernelKind::kGemmForward &&
         op.backward.size() == 1 && op.wgrad.size() == 1;
}

/// A tensor that stands for `instead` in products, and stays for the backward pass.
OperandRef add_tensor(OperatorGraph& graph, Operator& op, const char* what,
                      const OperandRef& instead, std::int64_t elements, Dtype dtype) {
  graph.tensors.push_back({.name = op.name + what, .elements = elements, .dtype = dtype});
  const auto id = static_cast<TensorId>(graph.tensors.size() - 1);
  op.outputs.push_back(id);
  op.saved.push_back(id);
  OperandRef ref = instead;
  ref.source = Source::kTensor;
  ref.id = id;
  ref.layout.offset = 0;
  return ref;
}

/// Gradients go through as if nothing had been rounded: those of the input come from the rounded
/// weight, those of the weight from the rounded input, and both are kept for that.
class Rounder {
 public:
  Rounder(const FakeQuantization& how, Dtype dtype, OperatorGraph& graph)
      : how_(how), dtype_(dtype), graph_(graph) {}

  void round(Operator& op) {
    KernelCall& product = op.forward.front();
    const OperandRef input = product.operands[kInput], weight = product.operands[kWeight];
    std::vector<KernelCall> before;
    if (how_.weight_bits > 0) {
      const OperandRef rounded = add(op, ".weight.rounded", weight);
      before.push_back(rounding(weight, rounded, how_.weight_bits, how_.group));
      product.operands[kWeight] = op.backward.front().operands[kWeight] = rounded;
    }
    if (how_.activation_bits > 0) {
      const OperandRef rounded = add(op, ".input.rounded", input);
      before.push_back(rounding(input, rounded, how_.activation_bits, input.layout.columns));
      product.operands[kInput] = op.wgrad.front().operands[kInput] = rounded;
      std::erase(op.saved, op.inputs.front());
    }
    op.forward.insert(op.forward.begin(), before.begin(), before.end());
  }

 private:
  OperandRef add(Operator& op, const char* what, const OperandRef& instead) {
    return add_tensor(graph_, op, what, instead, instead.layout.elements(), dtype_);
  }
  KernelCall rounding(OperandRef from, OperandRef to, std::int64_t bits, std::int64_t block) const {
    // The matrices of experts lie one behind the other, and are quantized as one.
    for (Layout* const layout : {&from.layout, &to.layout})
      if (layout->matrices() > 1)
        *layout = Layout::dense(layout->matrices() * layout->rows, layout->columns, layout->offset);
    return {.kernel = {.kind = KernelKind::kFakeQuantize,
                       .dtype = dtype_,
                       .dims = {from.layout.elements(), block}},
            .operands = {from, to},
            .arguments = {.scale = static_cast<double>((std::int64_t{1} << (bits - 1)) - 1)}};
  }

  const FakeQuantization& how_;
  Dtype dtype_;
  OperatorGraph& graph_;
};

/// The weight is packed along its rows for the product, and along its columns for the gradient of
/// the input: two numbers of each four, and two bits for the place of each. The gradient of the
/// weight is dense, and moves those that were left out as well.
void make_sparse(OperatorGraph& graph, Operator& op, Dtype dtype) {
  KernelCall &product = op.forward.front(), &gradient = op.backward.front();
  const OperandRef weight = product.operands[kWeight];
  const std::int64_t numbers = weight.layout.elements();
  const std::int64_t packed = numbers / 2 + numbers / (8 * size_of(dtype));
  const auto room = [&](const char* what) {
    OperandRef ref = add_tensor(graph, op, what, weight, packed, dtype);
    ref.layout = Layout::dense(1, packed);
    return ref;
  };
  const OperandRef along_rows = room(".weight.along_rows");
  const OperandRef along_columns = room(".weight.along_columns");
  std::erase(op.saved, along_rows.id);
  product.kernel.kind = KernelKind::kSparseGemmForward;
  product.operands = {product.operands[kInput], along_rows, product.operands[2],
                      product.operands[3]};
  gradient.kernel.kind = KernelKind::kSparseGemmDgrad;
  gradient.operands[kWeight] = along_columns;
  op.forward.insert(op.forward.begin(),
                    {.kernel = {.kind = KernelKind::kPruneSparse,
                                .dtype = dtype,
                                .dims = {weight.layout.rows, weight.layout.columns}},
                     .operands = {weight, along_rows, along_columns}});
}

}  // namespace

void apply_sparsity_and_qat(const Step& step, OperatorGraph& graph) {
  if (!step.smaller_weights || !graph.recomputes) return;
  Rounder rounder(step.smaller_weights->rounding, step.shape.storage(), graph);
  for (Operator& op : graph.operators) {
    if (!is_linear(op)) continue;
    if (step.smaller_weights->rounding.is_used()) rounder.round(op);
    if (step.smaller_weights->sparse) make_sparse(graph, op, step.shape.storage());
  }
}

}  // namespace stepcast
