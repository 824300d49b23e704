#include "sim/plan/weight_options.h"

#include <algorithm>
#include <string>
#include <utility>

#include "sim/model/composition.h"
#include "sim/model/part_work.h"

namespace stepcast {
namespace {

class WeightOptionsCheck {
 public:
  WeightOptionsCheck(const Model& model, const Plan& plan, const Training& training)
      : model_(model), plan_(plan), training_(training) {}

  std::vector<Problem> run() && {
    if (!training_.smaller_weights) return {};
    check_frozen_layers(*training_.smaller_weights);
    const std::size_t before = problems_.size();
    for (const LayerType& layer : layer_types(model_)) {
      if (problems_.size() > before) break;
      check_rounding(layer.model, training_.smaller_weights->rounding);
      if (training_.smaller_weights->sparse) check_sparse(layer.model);
    }
    return std::move(problems_);
  }

 private:
  void add(std::string path, std::string message) {
    problems_.push_back({.path = std::move(path), .message = std::move(message)});
  }

  void check_sparse(const Model& layer) {
    const char* const path = "training.sparsity";
    for (const std::int64_t side :
         {layer.hidden_size / plan_.tp, layer.ffn_hidden_size / plan_.tp, layer.head_dim})
      if (side % 4 != 0)
        return add(path,
                   "= \"2:4\" needs matrix dimensions that are multiples of 4, but a rank has a "
                   "dimension of " +
                       std::to_string(side) + "; change plan.tp, or leave it out");
  }

  void check_rounding(const Model& layer, const FakeQuantization& rounding) {
    if (!rounding.is_used()) return;
    const char* const path = "training.fake_quantization";
    for (const std::int64_t columns :
         {layer.hidden_size / plan_.tp, layer.hidden_size, layer.ffn_hidden_size / plan_.tp})
      if (rounding.weight_bits > 0 && columns % rounding.group != 0)
        return add(std::string(path) + ".group", "= " + std::to_string(rounding.group) +
                                                     " must divide the " + std::to_string(columns) +
                                                     " weights per row on each rank");
  }

  void check_frozen_layers(const WeightOptions& smaller) {
    if (smaller.frozen_layers > model_.num_layers)
      add("training.frozen.layers",
          "= " + std::to_string(smaller.frozen_layers) +
              " must be at most num_layers = " + std::to_string(model_.num_layers));
  }

  const Model& model_;
  const Plan& plan_;
  const Training& training_;
  std::vector<Problem> problems_;
};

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
  return WeightOptionsCheck(model, plan, training).run();
}

}  // namespace stepcast
