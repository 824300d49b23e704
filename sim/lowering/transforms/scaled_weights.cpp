#include "sim/lowering/transforms/scaled_weights.h"

#include <algorithm>
#include <utility>

namespace stepcast {
namespace {

bool reads_weights(const GraphInstance& graph, Pass pass) {
  return pass == Pass::kForward || (pass == Pass::kBackward && graph.entry->has_backward());
}

/// Returns a kernel that reads and writes one byte per element. cast_kernel() assumes 2-byte
/// inputs.
Kernel transpose_kernel(std::int64_t elements) {
  return cast_kernel(elements / 2, Bytes(elements));
}

/// Returns whether the weights are stored in FP8, and the backward pass reads their transposes.
/// With block scaling, both layouts are stored instead.
bool derives_transposes(const Step& step) {
  return step.holds_scaled_weights() && step.shape.transposed_copies &&
         !format_of(step.shape.recipe).is_in_blocks();
}

bool transposes_in_backward(const Step& step, const ParameterGroup& group) {
  return derives_transposes(step) && !group.shards_parameters && !caches_transposes(step, group);
}

}  // namespace

bool caches_transposes(const Step& step, const ParameterGroup& group) {
  const bool by_default =
      !group.shards_parameters && (group.trained() || step.traits.frozen_transpose_cache);
  return derives_transposes(step) && step.formats.transpose_cache.value_or(by_default);
}

std::int64_t resident_scaled_copies(const Step& step, const ParameterGroup& group) {
  if (step.quantizes_gathered_weights()) return caches_transposes(step, group) ? 1 : 0;
  return transposes_in_backward(step, group) ? 1 : step.scaled_copies();
}

ScaledWeights::ScaledWeights(StageWriter& writer, const Step& step, const GroupChannels& groups)
    : writer_(writer), step_(step), groups_(groups) {}

void ScaledWeights::make(const GraphInstance& graph, Pass pass, bool first_of_step) {
  if (!reads_weights(graph, pass)) return;
  for (const WeightBuffers& weights : graph.weights) {
    if (weights.scaled == kNone) continue;
    if (transposes_in_backward(step_, weights.group())) {
      if (pass == Pass::kBackward) transpose(graph, weights);
      continue;
    }
    // Frozen weights that are stored in low precision never change, and neither do their copies.
    const bool is_constant = step_.holds_scaled_weights() && !weights.group().trained();
    if (are_made_once() && (!first_of_step || is_constant)) continue;
    writer_.set_origin(pass == Pass::kForward ? Phase::kForward : Phase::kBackward, graph.layer);
    writer_.alloc(weights.scaled);
    for (const Weight& weight : graph.graph().weights)
      if (weight.scaled && weights.group().holds(weight)) cast(weights, weight);
  }
}

void ScaledWeights::give_back(const GraphInstance& graph, Pass pass) {
  for (const WeightBuffers& weights : graph.weights)
    if (weights.scaled != kNone && reads_weights(graph, pass)) writer_.free(weights.scaled);
  for (const BufferId temporary : std::exchange(transposes_, {})) writer_.free(temporary);
}

/// Emits the transposes of `weights` for one backward pass. Each is freed after its GEMM, so they
/// share a temporary of the size of the largest.
void ScaledWeights::transpose(const GraphInstance& graph, const WeightBuffers& weights) {
  std::vector<std::int64_t> sizes;
  for (const Weight& weight : graph.graph().weights)
    if (weight.scaled && weights.group().holds(weight)) sizes.push_back(weight.shape.elements());
  if (sizes.empty()) return;
  ProgramBuilder& program = writer_.program();
  const BufferId temporary = transposes_.emplace_back(program.buffer(
      program.facts().buffers[weights.scaled].name + ".transposed", Bytes(std::ranges::max(sizes)),
      Dtype::kFp8, BufferCategory::kWorkspace, step_.within_pass()));
  writer_.set_origin(Phase::kBackward, graph.layer);
  writer_.alloc(temporary);
  for (const std::int64_t elements : sizes)
    writer_.compute({.kernel = transpose_kernel(elements),
                     .operands = {{.view = program.whole(weights.scaled), .access = Access::kRead},
                                  {.view = program.whole(temporary), .access = Access::kWrite}}});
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
  // Weights that were all-gathered in FP8 need only a transpose.
  if (step_.gathers_scaled_weights()) return run(transpose_kernel(numbers));
  const std::int64_t copies = step_.quantizes_gathered_weights() ? 1 : step_.scaled_copies();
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
  // Each GEMM has three amax values: input and weight in the forward pass, and the output gradient
  // in the backward pass.
  const Bytes one_each(products * size_of(Dtype::kFp32));
  const Bytes size = one_each * (pass == Pass::kForward ? 2 : 1);
  // The virtual stages of a rank share the buffer, but may have different numbers of layers.
  ProgramBuilder& program = writer_.program();
  if (maxima_ == kNone || program.facts().buffers[maxima_].size < size)
    maxima_ = program.resident("maxima", one_each * 3, Dtype::kFp32, BufferCategory::kWorkspace);
  const GroupChannel& tensor = groups_.find("tensor");
  writer_.collective({.stream = tensor.stream,
                      .channel = tensor.channel,
                      .kind = CollectiveKind::kAllReduce,
                      .size = size,
                      .dtype = Dtype::kFp32,
                      .parts = {writer_.whole_part(maxima_, maxima_)},
                      .reduce = ReduceOp::kMax},
                     tensor.reduced);
  writer_.join(tensor.reduced);
}

}  // namespace stepcast
