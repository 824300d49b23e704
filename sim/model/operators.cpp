#include "sim/model/operators.h"

#include <utility>

#include "sim/model/layers/hyper_connections.h"
#include "sim/model/layers/layers.h"
#include "sim/model/parts.h"

namespace stepcast {

std::int64_t OperatorGraph::parameters(WeightHome home) const {
  std::int64_t sum = 0;
  for (const Weight& weight : weights)
    if (weight.home == home) sum += weight.shape.elements();
  return sum;
}

std::int64_t OperatorGraph::parameters(const Operator& op) const {
  std::int64_t sum = 0;
  for (const WeightId id : op.weights) sum += weights[id].shape.elements();
  return sum;
}

OperatorGraph embedding_graph(const Model& model, const LocalShape& shape) {
  GraphBuilder graph("embedding", model, shape);
  return std::move(graph).finish(expand_streams(graph, add_embedding(graph)));
}

TensorId add_layer(GraphBuilder& graph, TensorId stream, const LayerForm& form) {
  const Model& model = graph.model();
  const LayerRun& run = graph.run();
  for (const std::string& name : run.blocks)
    stream = add_generic_block(graph, *model.block(name), stream);
  const TensorId layer_input = stream;
  TensorId shared_input = kNoTensor;  // of both halves of a parallel block
  if (run.used_mixer() != Mixer::kNone) {
    const bool recurrent = is_recurrent(run.mixer);
    const std::string name = recurrent ? "mixer" : "attention";
    const Branch branch = begin_branch(graph, name, stream);
    TensorId input = add_norm(graph, name + ".norm", branch.input, recurrent ? 1 : 3);
    const std::size_t first = graph.num_operators();
    graph.set_submodule(first - 1, Submodule::kAttentionNorm);
    if (model.parallel_block) shared_input = input;
    // Tensor-parallel ranks reduce each branch's input gradient in place, so one of the two
    // branches of a parallel block needs a separate tensor.
    if (model.parallel_block && graph.shape().tp > 1)
      input = add_copy(graph, name + ".input", input,
                       Layout::dense(graph.shape().local_tokens(), model.hidden_size));
    TensorId mixed = recurrent            ? add_recurrent_mixer(graph, input)
                     : form.relative      ? add_relative_attention(graph, input, *form.relative)
                     : form.unbiased_keys ? add_attention_apart(graph, input)
                                          : add_attention(graph, input);
    if (model.post_norms) mixed = add_norm(graph, name + ".post_norm", mixed);
    graph.set_roles(first, OperatorRole::kOther);
    stream = end_branch(graph, name, branch, mixed);
  }
  if (form.asks.tensor != kNoTensor) {
    const TensorId input = add_norm(graph, "cross_attention.norm", stream);
    stream = add_residual(graph, "cross_attention.residual",
                          add_cross_attention(graph, input, form), stream);
  }
  if (run.mlp) {
    const Branch branch = begin_branch(graph, "mlp", stream);
    TensorId input = shared_input;
    if (input == kNoTensor) {
      input = add_norm(graph, "mlp.norm", model.parallel_residual ? layer_input : branch.input,
                       model.gated_mlp ? 2 : 1);
      graph.set_submodule(graph.num_operators() - 1, Submodule::kMlpNorm);
    }
    const std::size_t first = graph.num_operators();
    if (model.moe_branch_norms && model.experts.are_used())
      for (const char* const name : {"router", "experts", "experts_output", "shared_output"})
        input = add_norm(graph, std::string("mlp.") + name + "_norm", input);
    TensorId mlp = model.experts.are_used() ? add_experts(graph, input)
                                            : add_mlp(graph, input, "mlp", model.ffn_hidden_size);
    if (model.post_norms) mlp = add_norm(graph, "mlp.post_norm", mlp);
    graph.set_roles(first, OperatorRole::kMlp);
    stream = end_branch(graph, "mlp", branch, mlp);
  }
  return stream;
}

OperatorGraph layer_graph(const Model& model, const LocalShape& shape, const LayerKind& run) {
  const Model own = as_layer(model, run);
  GraphBuilder graph("layer", own, shape, run);
  graph.set_recomputes();
  const TensorId output = add_layer(graph, graph.begin_with_input());
  return std::move(graph).finish(output);
}

OperatorGraph head_graph(const Model& model, const LocalShape& shape) {
  GraphBuilder graph("head", model, shape);
  const TensorId input = collapse_streams(graph, graph.begin_with_input());
  add_lm_head(graph, input);
  add_predictions(graph, input);
  return std::move(graph).finish(kNoTensor);
}

std::int64_t padded_vocabulary(std::int64_t vocab_size, std::int64_t divisor, std::int64_t tp) {
  const std::int64_t multiple = divisor * tp;
  return (vocab_size + multiple - 1) / multiple * multiple;
}

bool has_hidden_dropout(const Model& model) {
  return model.allows_dropout && model.norm == Norm::kLayerNorm && !model.parallel_block;
}

}  // namespace stepcast
