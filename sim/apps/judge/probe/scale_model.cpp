#include "sim/apps/judge/probe/scale_model.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include "sim/model/layer_runs.h"

namespace stepcast {
namespace {

/// The scaled vocabulary size is rounded to a multiple of this value, so that tensor parallelism
/// can shard it. The minimum is twice this value, which the frameworks' test tokenizers require.
constexpr std::int64_t kVocabularyBlock = 1024;

std::int64_t scaled_count(std::int64_t count, double share) {
  return std::llround(static_cast<double>(count) * share);
}

void scale_experts(Experts& experts, double share) {
  const std::int64_t all = experts.count;
  experts.count = std::max<std::int64_t>(scaled_count(all, share), 1);
  // Keep at least twice as many experts as the router selects per token, but no more than the
  // original model has.
  while (experts.count < std::min(2 * experts.per_token, all))
    experts.count = std::min(2 * experts.count, all);
  const bool keeps_groups =
      experts.count % experts.groups == 0 &&
      experts.count / experts.groups * experts.groups_per_token > experts.per_token;
  if (experts.count < all && !keeps_groups) experts.groups = experts.groups_per_token = 1;
}

}  // namespace

std::int64_t layers_of_all_kinds(const Model& model) {
  const std::vector<LayerRun> layers = single_layers(model);
  std::vector<LayerRun> kinds;
  std::int64_t count = model.experts.every;
  for (std::size_t i = 0; i < layers.size(); ++i) {
    if (std::ranges::find(kinds, layers[i]) != kinds.end()) continue;
    kinds.push_back(layers[i]);
    count = std::max(count, static_cast<std::int64_t>(i) + 1);
  }
  return std::min(count, model.num_layers);
}

Model scale_model(Model model, std::int64_t layers, double expert_share) {
  const double share = static_cast<double>(layers) / static_cast<double>(model.num_layers);
  const std::int64_t blocks = scaled_count(model.vocab_size, share / kVocabularyBlock);
  model.vocab_size =
      std::min(model.vocab_size, std::max<std::int64_t>(blocks, 2) * kVocabularyBlock);
  model.name = "a scale model";
  model.num_layers = layers;
  model.more_predictions = 0;
  std::int64_t listed = 0;
  for (const LayerRun& run : model.layer_runs) listed += run.count;
  if (listed > layers) {
    const std::vector<LayerRun> kept = single_layers(model);
    model.layer_runs.clear();
    for (const LayerRun& layer : kept) append_layer(model.layer_runs, layer);
  }
  if (model.experts.are_used()) {
    model.experts.dense_layers =
        std::min(scaled_count(model.experts.dense_layers, share), layers - 1);
    scale_experts(model.experts, expert_share);
  }
  return model;
}

}  // namespace stepcast
