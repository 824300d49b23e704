#include "sim/lowering/transforms/scaled_weights.h"

#include <algorithm>

namespace stepcast {
namespace {

bool reads_weights(const GraphInstance& graph, Pass pass) {
  return pass == Pass::kForward || (pass == Pass::kBackward && graph.entry->has_backward());
}

}  // namespace

ScaledWeights::ScaledWeights(StageWriter& writer, const Step& step, const GroupChannels& groups)
    : writer_(writer), step_(step), groups_(groups) {}

void ScaledWeights::make(const GraphInstance& graph, Pass pass, bool first_of_step) {
  if (!reads_weights(graph, pass) || (are_made_once() && !first_of_step)) return;
  for (const WeightBuffers& weights : graph.weights) {
    if (weights.scaled == kNone) continue;
    writer_.set_origin(pass == Pass::kForward ? Phase::kForward : Phase::kBackward, graph.layer);
    writer_.alloc(weights.scaled);
    for (const Weight& weight : graph.graph().weights)
      if (weight.scaled && weights.group().holds(weight)) cast(weights, weight);
  }
}

void ScaledWeights::give_back(const GraphInstance& graph, Pass pass) {
  for (const WeightBuffers& weights : graph.weights)
    if (weights.scaled != kNone && reads_weights(graph, pass)) writer_.free(weights.scaled);
}

void ScaledWeights::cast(const WeightBuffers& weights, const Weight& weight) {
  const ScaledFormat& format = format_of(step_.shape.recipe);
  const std::int64_t rows = weight.shape.matrices * weight.shape.rows;
  const std::int64_t columns = weight.shape.columns;
  const std::int64_t numbers = rows * columns;
  const auto run = [&](const Kernel& kernel) {
    const ProgramBuilder& program = writer_.program();
    const BufferId held = weights.gathered == kNone ? weights.parameters : weights.gathered;
    writer_.compute(
        {.kernel = kernel,
         .operands = {{.view = program.whole(held), .access = Access::kRead},
                      {.view = program.whole(weights.scaled), .access = Access::kWrite}}});
  };
  // Weights that were all-gathered in FP8 need only a transpose, which reads and writes one byte
  // per element. cast_kernel() assumes 2-byte inputs, so pass half the element count.
  if (step_.gathers_scaled_weights()) return run(cast_kernel(numbers / 2, Bytes(numbers)));
  const std::int64_t copies = step_.splits_parameters() ? 1 : step_.scaled_copies();
  if (format.needs_maximum) run(cast_kernel(numbers, Bytes(0)));
  run(cast_kernel(numbers, scaled_size(format, rows, columns, true) * copies));
}

void ScaledWeights::share_maxima(const ChunkBuffers& chunk, Pass pass) {
  const bool delayed = step_.shape.scales_products() &&
                       step_.shape.recipe == ScaleRecipe::kDelayed && step_.plan.tp > 1;
  const auto runs = [&](const GraphInstance& graph) { return reads_weights(graph, pass); };
  if (!delayed || std::ranges::none_of(chunk.graphs, runs)) return;
  std::int64_t products = 0;
  for (const GraphInstance& graph : chunk.graphs)
    products += std::ranges::count_if(graph.graph().weights, &Weight::scaled);
  if (products == 0) return;
  if (maxima_ == kNone)
    maxima_ = writer_.program().resident("maxima", Bytes(3 * products * size_of(Dtype::kFp32)),
                                         Dtype::kFp32, BufferCategory::kWorkspace, AtStart::kKept);
  // Each GEMM has three amax values: input and weight in the forward pass, and the output gradient
  // in the backward pass.
  const std::int64_t numbers = products * (pass == Pass::kForward ? 2 : 1);
  const GroupChannel& tensor = groups_.find("tensor");
  writer_.collective({.stream = tensor.stream,
                      .channel = tensor.channel,
                      .kind = CollectiveKind::kAllReduce,
                      .size = Bytes(numbers * size_of(Dtype::kFp32)),
                      .dtype = Dtype::kFp32,
                      .parts = {writer_.whole_part(maxima_, maxima_)},
                      .reduce = ReduceOp::kMax},
                     tensor.reduced);
  writer_.join(tensor.reduced);
}

}  // namespace stepcast
