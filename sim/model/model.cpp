// Parameters and model FLOPs, read off the graphs of the model's parts.
#include "sim/model/model.h"

#include <algorithm>

#include "sim/base/quantity_text.h"
#include "sim/model/part_work.h"
#include "sim/model/parts.h"
#include "sim/model/tasks.h"

namespace stepcast {
namespace {

/// One sequence on one rank: nothing is split or padded.
LocalShape undivided(const Model& model, std::int64_t seq_len) {
  LocalShape shape;
  shape.seq_len = seq_len;
  shape.padded_vocab = model.vocab_size;
  return shape;
}

/// Counts in `N`: std::int64_t for the exact figures, double to learn whether those would fit. A
/// tied output matrix is the word embedding, and counted there: by the first kind that has it.
template <typename N>
N parameters_of(const std::vector<OperatorGraph>& graphs, std::size_t kind) {
  const OperatorGraph& graph = graphs[kind];
  const bool has_words =
      std::none_of(graphs.begin(), graphs.begin() + static_cast<std::ptrdiff_t>(kind),
                   [](const OperatorGraph& before) {
                     return before.parameters(WeightHome::kWordEmbedding) > 0;
                   });
  N sum = 0;
  for (const Weight& weight : graph.weights)
    if (has_words || weight.home != WeightHome::kWordEmbedding)
      sum += N(weight.shape.matrices) * N(weight.shape.rows) * N(weight.shape.columns);
  return sum;
}

/// Of the products of the forward pass. Causal attention counts as if it saw all, and experts by
/// the tokens that come to them.
double forward_flops(const OperatorGraph& graph, AttentionFlops attention) {
  double sum = 0;
  for (const Operator& op : graph.operators)
    for (const KernelCall& call : op.forward) {
      Kernel kernel = call.kernel;
      kernel.causal &= attention == AttentionFlops::kCausal;
      if (info(kernel.kind).family != KernelFamily::kMemoryBound)
        sum += op.filled * flops_of(kernel).value();
    }
  return sum;
}

std::vector<OperatorGraph> graphs_of(const ModelParts& parts, const LocalShape& shape) {
  std::vector<OperatorGraph> graphs;
  for (const PartGraph& kind : parts.kinds) graphs.push_back(kind(shape));
  return graphs;
}

/// Returns the work of each kind of part, in the mean over the tasks.
std::vector<PartWork> work_of_kinds(const Model& model, const ModelParts& parts,
                                    std::int64_t seq_len) {
  std::vector<PartWork> work(parts.kinds.size());
  const auto add = [&](const std::vector<OperatorGraph>& graphs, double share) {
    for (std::size_t kind = 0; kind < work.size(); ++kind) {
      const OperatorGraph& graph = graphs[kind];
      work[kind].forward += Flops(share * forward_flops(graph, AttentionFlops::kFull));
      work[kind].causal_forward += Flops(share * forward_flops(graph, AttentionFlops::kCausal));
      work[kind].frozen = graph.frozen;
      work[kind].has_weights = !graph.weights.empty();
    }
  };
  if (tasks_of(model).empty()) add(graphs_of(parts, undivided(model, seq_len)), 1);
  for (const Task& task : tasks_of(model)) {
    std::vector<OperatorGraph> graphs =
        graphs_of(parts, undivided(model, std::min(seq_len, task.seq_len.value_or(seq_len))));
    graphs.back() = head_of_task(task, graphs.back());
    add(graphs, task.share);
  }
  return work;
}

}  // namespace

const GenericBlock* Model::block(std::string_view block_name) const {
  if (!blocks) return nullptr;
  const auto found = std::ranges::find(*blocks, block_name, &GenericBlock::name);
  return found == blocks->end() ? nullptr : &*found;
}

ParameterCount count_parameters(const Model& model) {
  const ModelParts parts = parts_of(model);
  const std::vector<OperatorGraph> graphs = graphs_of(parts, undivided(model, 1));
  double estimate = 0;
  for (const ModelParts::Run& run : parts.runs)
    estimate += static_cast<double>(run.count) * parameters_of<double>(graphs, run.kind);
  // Every term is positive, so when the sum fits, so does each product in it.
  if (estimate > kMaxParameters)
    throw Error(ErrorKind::kInput, "model " + model.name + " has " + number_text(estimate, 3) +
                                       " parameters; at most " + number_text(kMaxParameters, 3) +
                                       " are supported: check its sizes");
  ParameterCount count{.embedding = parameters_of<std::int64_t>(graphs, 0),
                       .per_layer = parameters_of<std::int64_t>(graphs, 1),
                       .head = parameters_of<std::int64_t>(graphs, graphs.size() - 1)};
  for (const ModelParts::Run& run : parts.runs)
    count.total += run.count * parameters_of<std::int64_t>(graphs, run.kind);
  return count;
}

std::int64_t active_parameters(const Model& model) {
  const ModelParts parts = parts_of(model);
  const std::vector<OperatorGraph> graphs = graphs_of(parts, undivided(model, 1));
  std::int64_t idle = 0;
  for (const ModelParts::Run& run : parts.runs)
    for (const Weight& weight : graphs[run.kind].weights)
      if (weight.shape.matrices > 1)  // one for each expert
        idle += run.count * (model.experts.count - model.experts.per_token) * weight.shape.rows *
                weight.shape.columns;
  return count_parameters(model).total - idle;
}

std::string parameter_count_text(std::int64_t parameters) {
  const auto count = static_cast<double>(parameters);
  if (count >= 1e9) return number_text(count / 1e9, 4) + " B";
  return count >= 1e6 ? number_text(count / 1e6, 4) + " M" : with_thousands(count);
}

std::string parameters_text(std::int64_t parameters) {
  return parameter_count_text(parameters) + " parameters";
}

FlopsByMask forward_flops_by_mask(const Model& model, std::int64_t seq_len) {
  const ModelParts parts = parts_of(model);
  const std::vector<PartWork> kinds = work_of_kinds(model, parts, seq_len);
  const auto total = [&](Flops PartWork::*flops) {
    double sum = 0;
    for (const ModelParts::Run& run : parts.runs)
      sum += static_cast<double>(run.count) * (kinds[run.kind].*flops).value();
    // The next-sentence classifier, of two classes for the first token, is too small for a kernel.
    if (model.nsp_head) sum += 2.0 * 2 * static_cast<double>(model.hidden_size);
    return Flops(sum);
  };
  return {total(&PartWork::forward), total(&PartWork::causal_forward)};
}

Flops forward_flops_per_sequence(const Model& model, std::int64_t seq_len,
                                 AttentionFlops attention) {
  const FlopsByMask flops = forward_flops_by_mask(model, seq_len);
  return attention == AttentionFlops::kCausal ? flops.causal : flops.full;
}

std::vector<PartWork> work_of_parts(const Model& model, std::int64_t seq_len) {
  const ModelParts parts = parts_of(model);
  const std::vector<PartWork> kinds = work_of_kinds(model, parts, seq_len);
  std::vector<PartWork> work;
  for (const std::uint32_t kind : parts.in_order()) work.push_back(kinds[kind]);
  return work;
}

Flops training_flops(const Model& model, std::int64_t seq_len, std::int64_t sequences) {
  return forward_flops_per_sequence(model, seq_len) * (3 * static_cast<double>(sequences));
}

}  // namespace stepcast
