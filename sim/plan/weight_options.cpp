#include "sim/plan/weight_options.h"

#include <algorithm>
#include <string>

#include "sim/model/composition.h"
#include "sim/model/part_work.h"
#include "sim/model/parts.h"
#include "sim/plan/expert_grid.h"

namespace stepcast {
namespace {

void check_sparse_sides(const Model& model, const Plan& plan, std::vector<Problem>& problems) {
  for (const LayerType& type : layer_types(model))
    for (const std::int64_t side : {type.model.hidden_size / plan.tp,
                                    type.model.ffn_hidden_size / plan.tp, type.model.head_dim})
      if (side % 4 != 0)
        return problems.push_back({.path = "training.sparsity",
                                   .message = "= \"2:4\" needs matrix dimensions that are "
                                              "multiples of 4, but a rank has a dimension of " +
                                              std::to_string(side) +
                                              "; change plan.tp, or leave it out"});
}

void check_scale_group(const Model& model, const Plan& plan, std::int64_t group,
                       std::vector<Problem>& problems) {
  for (const PartGraph& kind : parts_of(model).kinds) {
    const OperatorGraph graph = kind({.seq_len = 1, .padded_vocab = model.vocab_size});
    for (const Operator& op : graph.operators) {
      if (op.projection.kind == Projection::Kind::kNone) continue;
      const std::int64_t ranks = op.projection.routed ? ExpertGrid(plan).tensor_ranks : plan.tp;
      const std::int64_t columns = graph.weights[op.weights.front()].shape.columns /
                                   (op.projection.splits_inputs ? ranks : 1);
      if (columns % group != 0)
        return problems.push_back({.path = "training.fake_quantization.group",
                                   .message = "= " + std::to_string(group) + " must divide the " +
                                              std::to_string(columns) +
                                              " weights per row on each rank"});
    }
  }
}

}  // namespace

bool has_frozen_weights(const Model& model, const Training& training) {
  if (std::ranges::any_of(composition_of(model).parts, &Part::frozen)) return true;
  const WeightOptions* const smaller = training.smaller_weights.get();
  return smaller && (smaller->frozen_embedding || smaller->frozen_layers > 0);
}

std::vector<bool> frozen_parts(const Model& model, const Training& training) {
  const WeightOptions none;
  const WeightOptions& smaller = training.smaller_weights ? *training.smaller_weights : none;
  std::vector<bool> frozen(static_cast<std::size_t>(model.num_layers) + 2);
  frozen.front() = smaller.frozen_embedding;
  std::fill_n(frozen.begin() + 1, std::min(smaller.frozen_layers, model.num_layers), true);
  if (std::ranges::none_of(composition_of(model).parts, &Part::frozen)) return frozen;
  const std::vector<PartWork> work = work_of_parts(model, 1);
  for (std::size_t part = 0; part < work.size(); ++part)
    if (work[part].frozen) frozen[part] = true;
  return frozen;
}

std::vector<Problem> check_weight_options(const Model& model, const Plan& plan,
                                          const Training& training) {
  if (!training.smaller_weights) return {};
  const WeightOptions& options = *training.smaller_weights;
  std::vector<Problem> problems;
  if (options.frozen_layers > model.num_layers)
    problems.push_back(
        {.path = "training.frozen.layers",
         .message = "= " + std::to_string(options.frozen_layers) +
                    " must be at most num_layers = " + std::to_string(model.num_layers)});
  if (options.rounding.weight_bits > 0)
    check_scale_group(model, plan, options.rounding.group, problems);
  if (options.sparse) check_sparse_sides(model, plan, problems);
  return problems;
}

}  // namespace stepcast
