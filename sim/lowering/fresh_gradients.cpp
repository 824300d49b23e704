#include "sim/lowering/fresh_gradients.h"

#include <utility>
#include <vector>

namespace stepcast {
namespace {

/// Returns a vector, indexed by WeightId, that tells whether any kernel of the graph writes that
/// weight's gradient.
std::vector<bool> gradients_written(const OperatorGraph& graph) {
  std::vector<bool> written(graph.weights.size());
  for (const Operator& op : graph.operators)
    for (const auto* const calls : {&op.backward, &op.wgrad})
      for (const KernelCall& call : *calls)
        for (const OperandRef& ref : call.operands)
          if (ref.source == OperandRef::Source::kWeightGradient) written[ref.id] = true;
  return written;
}

}  // namespace

bool has_fresh_gradients(const Step& step, MicrobatchRole role) {
  if (step.splits_gradients()) return role.first || !step.defers_grad_sync();
  return step.has_transient_gradients();
}

void allocate_gradients(StageWriter& writer, const GraphInstance& graph) {
  const std::vector<bool> written = gradients_written(graph.graph());
  for (const WeightBuffers* weights : graph.weights_that(&WeightBuffers::begins_gradient)) {
    const ParameterGroup& group = weights->group();
    if (!group.trained()) continue;
    const BufferId buffer = weights->made == kNone ? weights->gradients : weights->made;
    writer.alloc(buffer);
    const std::int64_t held = writer.program().whole(buffer).layout.elements();
    Compute zero{.kernel = {.kind = KernelKind::kCopy, .dtype = group.computed}};
    const auto add = [&](std::int64_t offset, std::int64_t count) {
      if (count == 0 || offset >= held) return;
      zero.kernel.dims[0] += count;
      zero.operands.push_back({.view = {}, .access = Access::kRead});
      zero.operands.push_back(
          {.view = {.buffer = buffer, .layout = Layout::dense(1, count, offset)},
           .access = Access::kWrite});
    };
    for (const WeightRun& run : weights->placement->runs)
      add(run.offset + run.count - run.padding, run.padding);
    for (WeightId id = 0; id < written.size(); ++id)
      if (const Weight& weight = graph.graph().weights[id]; !written[id] && group.holds(weight))
        add(weight.home == WeightHome::kWordEmbedding ? 0 : weights->placement->offsets[id],
            weight.shape.elements());
    if (!zero.operands.empty()) writer.compute(std::move(zero));
  }
}

}  // namespace stepcast
