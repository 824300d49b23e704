#include "sim/plan/smaller_weights.h"

#include <algorithm>
#include <string>
#include <utility>

#include "sim/model/composition.h"
#include "sim/model/part_work.h"

namespace stepcast {
namespace {

class SmallerWeightsCheck {
 public:
  SmallerWeightsCheck(const Model& model, const Plan& plan, const Training& training)
      : model_(model), plan_(plan), training_(training) {}

  std::vector<Problem> run() && {
    if (training_.smaller_weights) {
      check_frozen_layers(*training_.smaller_weights);
      check_rounding(training_.smaller_weights->rounding);
      if (training_.smaller_weights->sparse) check_sparse();
    }
    return std::move(problems_);
  }

 private:
  void add(std::string path, std::string message) {
    problems_.push_back({.path = std::move(path), .message = std::move(message)});
  }

  void check_sparse() {
    const char* const path = "training.sparsity";
    for (const std::int64_t side :
         {model_.hidden_size / plan_.tp, model_.ffn_hidden_size / plan_.tp, model_.head_dim})
      if (side % 4 != 0)
        return add(path,
                   "= \"2:4\" needs matrix dimensions that are multiples of 4, but a rank has a "
                   "dimension of " +
                       std::to_string(side) + "; change plan.tp, or leave it out");
  }

  void check_rounding(const FakeQuantization& rounding) {
    if (!rounding.is_used()) return;
    const char* const path = "training.fake_quantization";
    for (const std::int64_t columns :
         {model_.hidden_size / plan_.tp, model_.hidden_size, model_.ffn_hidden_size / plan_.tp})
      if (rounding.weight_bits > 0 && columns % rounding.group != 0)
        return add(std::string(path) + ".group", "= " + std::to_string(rounding.group) +
                                                     " must divide the " + std::to_string(columns) +
                                                     " weights per row on each rank");
  }

  void check_frozen_layers(const SmallerWeights& smaller) {
    if (!smaller.frozen_embedding && smaller.frozen_layers == 0) return;
    if (model_.composition)
      return add("training.frozen",
                 "does not apply to a model defined by model.parts; set \"frozen\": true in the "
                 "entries to freeze");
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
  const SmallerWeights* const smaller = training.smaller_weights.get();
  return smaller && (smaller->frozen_embedding || smaller->frozen_layers > 0);
}

std::vector<bool> frozen_parts(const Model& model, const Training& training) {
  std::vector<bool> frozen;
  if (model.composition) {
    for (const PartWork& part : work_of_parts(model, 1)) frozen.push_back(part.frozen);
    return frozen;
  }
  const SmallerWeights none;
  const SmallerWeights& smaller = training.smaller_weights ? *training.smaller_weights : none;
  frozen.assign(static_cast<std::size_t>(model.num_layers) + 2, false);
  frozen.front() = smaller.frozen_embedding;
  std::fill_n(frozen.begin() + 1, std::min(smaller.frozen_layers, model.num_layers), true);
  return frozen;
}

std::vector<Problem> check_smaller_weights(const Model& model, const Plan& plan,
                                           const Training& training) {
  return SmallerWeightsCheck(model, plan, training).run();
}

}  // namespace stepcast
