// Builds the operators of hyper-connections, which mix several residual streams (see
// hyper_connections.h). Each weighted sum of streams is modeled as a fused kernel that reads or
// writes each operand once. This kernel can be simulated, but not executed. A fused
// stack spends no time on the Sinkhorn iterations, which normalize each token's mixing matrix.
#include "sim/model/layers/hyper_connections.h"

#include <cstdint>
#include <utility>
#include <vector>

#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

/// Adds an elementwise operator that reads `inputs`, and writes `streams` residual streams.
TensorId add_weighted_sum(GraphBuilder& graph, const std::string& name,
                          const std::vector<TensorId>& inputs, std::int64_t streams) {
  const std::int64_t hidden = graph.model().hidden_size;
  const TensorId output =
      graph.activation(name, streams > 1 ? graph.shape().residual_elements(streams * hidden)
                                         : graph.shape().local_tokens() * hidden);
  const auto elements = [&](TensorId tensor) {
    return graph.size_of(tensor).value() / size_of(graph.shape().storage());
  };
  const Layout result = Layout::dense(1, elements(output));
  std::vector<OperandRef> forward, backward;
  std::int64_t read = 0;
  for (const TensorId input : inputs) {
    const Layout all = Layout::dense(1, elements(input));
    read += all.elements();
    forward.insert(forward.end(), {value(input, all), value(output, result)});
    backward.insert(backward.end(), {gradient(output, result), gradient(input, all)});
  }
  // Model the kernel as a copy with the same memory traffic. A copy of n elements moves 2n, so its
  // size is half of the elements that this kernel reads and writes. The backward pass also reads
  // the inputs again to compute the gradient of the mixing weights.
  const bool is_weighted = inputs.size() > 1;
  const std::int64_t moved = read + result.elements();
  graph.add({.name = name,
             .inputs = inputs,
             .outputs = {output},
             .saved = is_weighted ? inputs : std::vector<TensorId>{},
             .forward = {graph.streaming(KernelKind::kCopy, moved / 2, 0, std::move(forward))},
             .backward = {graph.streaming(KernelKind::kCopy, (moved + (is_weighted ? read : 0)) / 2,
                                          0, std::move(backward))}});
  return output;
}

/// Adds what eager PyTorch needs beyond the fused kernels, and returns the normalized streams.
/// Transformers' DeepseekV4HyperConnection casts, normalizes and weights the streams in fp32, which
/// moves 40 more bytes per element in 20 kernels, and saves the cast.
TensorId add_eager_norm(GraphBuilder& graph, const std::string& name, TensorId streams) {
  constexpr std::int64_t kMovedBytes = 40, kKernels = 20;
  const std::int64_t width = size_of(graph.shape().storage());
  const Layout all = Layout::dense(1, graph.size_of(streams).value() / width);
  const Layout rest = Layout::dense(1, all.elements() * size_of(Dtype::kFp32) / width);
  const TensorId output = graph.activation(name, all.elements());
  const TensorId copies = graph.activation(name + ".fp32", rest.elements());
  const std::int64_t copied = all.elements() * kMovedBytes / (2 * width);
  Operator op{.name = name, .inputs = {streams}, .outputs = {output, copies}, .saved = {copies}};
  op.forward = {
      graph.streaming(KernelKind::kCopy, copied, 0,
                      {value(streams, all), value(output, all), absent(), value(copies, rest)})};
  op.backward = {graph.streaming(KernelKind::kCopy, 2 * copied, 0,
                                 {gradient(output, all), gradient(streams, all)})};
  op.calls = kKernels;
  graph.add(std::move(op));
  return output;
}

/// Adds the operators that compute the input of an attention or MLP block as a weighted sum of the
/// residual `streams`. A linear layer produces the mixing weights. `weights` is their number per
/// token, and `scales` is the number of learned factors that scale them.
Branch add_input_of_block(GraphBuilder& graph, const std::string& name, TensorId streams,
                          std::int64_t weights, std::int64_t scales) {
  const Model& model = graph.model();
  if (!model.stream_weights)
    return {.streams = streams, .input = add_weighted_sum(graph, name + ".collapse", {streams}, 1)};
  graph.local_vector(name + ".scale", scales, Initial::kOnes);
  const TensorId normed = graph.kernel_form(KernelSite::kStreams)
                              ? add_eager_norm(graph, name + ".norm", streams)
                              : streams;
  const TensorId mix = graph.linear({.name = name + ".mix",
                                     .input = normed,
                                     .rows = graph.shape().local_tokens(),
                                     .inputs = model.residual_streams * model.hidden_size,
                                     .outputs = weights,
                                     .bias = true,
                                     .full_precision = true});
  return {.streams = streams,
          .input = add_weighted_sum(graph, name + ".collapse", {streams, mix}, 1),
          .mix = mix};
}

}  // namespace

Branch begin_branch(GraphBuilder& graph, const std::string& name, TensorId streams) {
  const std::int64_t count = graph.model().residual_streams;
  if (count == 1) return {.streams = streams, .input = streams};
  // Each stream needs 2 + count mixing weights: one for the block's input, one for the block's
  // output, and one for each stream that it is mixed into.
  const Branch branch =
      add_input_of_block(graph, name + ".streams", streams, (2 + count) * count, 3);
  // In eager PyTorch, each of 20 Sinkhorn iterations launches 6 kernels.
  if (graph.kernel_form(KernelSite::kStreams)) graph.last_operator().calls += 20 * 6;
  return branch;
}

TensorId end_branch(GraphBuilder& graph, const std::string& name, const Branch& branch,
                    TensorId result) {
  const std::int64_t count = graph.model().residual_streams;
  if (count == 1) return add_residual(graph, name + ".residual", result, branch.streams);
  std::vector inputs = {result, branch.streams, branch.mix};
  std::erase(inputs, kNoTensor);
  return add_weighted_sum(graph, name + ".residual", inputs, count);
}

TensorId expand_streams(GraphBuilder& graph, TensorId embedding) {
  const std::int64_t count = graph.model().residual_streams;
  return count == 1 ? embedding : add_weighted_sum(graph, "embedding.streams", {embedding}, count);
}

TensorId collapse_streams(GraphBuilder& graph, TensorId streams) {
  const std::int64_t count = graph.model().residual_streams;
  return count == 1 ? streams : add_input_of_block(graph, "head.streams", streams, count, 1).input;
}

}  // namespace stepcast
