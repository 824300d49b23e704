// Operands of kernels in one graph instance: tensors and weights become views of buffers.
#include <algorithm>

#include "sim/lowering/graph_writer.h"

namespace stepcast {

Operand GraphWriter::operand(const Operator& op, std::uint32_t index, const OperandRef& ref,
                             const OperandSlot& slot) {
  using enum OperandRef::Source;
  const auto at = [&](BufferId buffer) {
    return Operand{
        .view = {.buffer = buffer, .layout = ref.layout}, .access = slot.access, .add = ref.add};
  };
  switch (ref.source) {
    case kNothing:
      return {.view = {}, .access = slot.access};
    case kTensor:
      return at(buffer({ref.id, false}));
    case kGradient:
      // A result that nobody reads has no gradient (BERT's pooler).
      if (slot.access == Access::kRead &&
          !instance_.entry->steps.exists[slot_number(graph(), {ref.id, true})])
        return {.view = {}, .access = slot.access};
      return gradient_operand(ref, slot.access);
    case kWeight: {
      Operand result = at(kNone);
      const View home = at_home(ref.id, &WeightBuffers::gathered);
      result.view.buffer = home.buffer;
      result.view.layout.offset += home.layout.offset;
      return result;
    }
    case kWeightGradient:
      return weight_gradient_operand(op, index, ref);
    case kTokens:
      return at(instance_.shared->tokens);
    case kLabels:
      return at(instance_.shared->labels);
    case kLoss: {
      Operand result = at(instance_.shared->loss);
      result.add = true;
      return result;
    }
  }
  STEPCAST_CHECK(false, "operand source out of range");
}

Operand GraphWriter::gradient_operand(const OperandRef& ref, Access access) {
  Operand result{.view = {.buffer = buffer({ref.id, true}), .layout = ref.layout},
                 .access = access};
  if (access == Access::kRead) return result;
  result.add = gradients_written_.overlaps(ref.id, ref.layout);
  if (!result.add) gradients_written_.add(ref.id, ref.layout);
  return result;
}

/// Sums over microbatches begin the step at zero; what is made for one microbatch is written anew,
/// and added to where a graph uses a weight twice.
Operand GraphWriter::weight_gradient_operand(const Operator& op, std::uint32_t index,
                                             const OperandRef& ref) {
  Operand result{.view = weight_gradient(op, index, ref.id), .access = Access::kWrite};
  const std::int64_t offset = result.view.layout.offset;
  result.view.layout = ref.layout;
  result.view.layout.offset += offset;
  result.add = overwrites_ ? !home_of(ref.id).begins_gradient : !adds_gradients();
  if (result.add) return result;
  result.add = weights_written_.overlaps(ref.id, result.view.layout);
  if (!result.add) weights_written_.add(ref.id, result.view.layout);
  return result;
}

View GraphWriter::weight_gradient(const Operator& op, std::uint32_t index, WeightId id) const {
  if (!adds_gradients()) return weight_sum(id);
  if (step_.keeps_half_gradients()) return at_home(id, &WeightBuffers::half_gradients);
  const std::vector<Weight>& weights = graph().weights;
  std::int64_t offset = 0;
  for (const WeightId before : op.weights) {
    if (before == id) break;
    offset += weights[before].shape.elements();
  }
  return {.buffer = instance_.shared->weight_gradients[index],
          .layout = Layout::dense(1, weights[id].shape.elements(), offset)};
}

View GraphWriter::weight_sum(WeightId id) const {
  return at_home(id, step_.splits_gradients() ? &WeightBuffers::made : &WeightBuffers::gradients);
}

const WeightBuffers& GraphWriter::home_of(WeightId id) const {
  return *std::ranges::find_if(instance_.weights, [&](const WeightBuffers& weights) {
    return weights.group().holds(graph().weights[id]);
  });
}

View GraphWriter::at_home(WeightId id, BufferId WeightBuffers::*buffer) const {
  const Weight& weight = graph().weights[id];
  const WeightBuffers& home = home_of(id);
  // A tied tensor is one of two graphs, and alone in its buffer.
  const bool own = weight.home != WeightHome::kWordEmbedding;
  // Weights of a single rank are not gathered. A frozen weight's gradient is never written.
  const bool in_place = home.*buffer == kNone;
  return {
      .buffer = in_place ? home.parameters : home.*buffer,
      .layout = Layout::dense(1, weight.shape.elements(), own ? home.placement->offsets[id] : 0)};
}

}  // namespace stepcast
