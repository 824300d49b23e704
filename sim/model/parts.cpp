#include "sim/model/parts.h"

#include <algorithm>
#include <utility>

#include "sim/model/composition.h"
#include "sim/model/layer_runs.h"

namespace stepcast {

std::vector<std::uint32_t> ModelParts::in_order() const {
  std::vector<std::uint32_t> order;
  for (const Run& run : runs)
    order.insert(order.end(), static_cast<std::size_t>(run.count), run.kind);
  return order;
}

namespace {

struct LayerOrder {
  std::vector<LayerKind> kinds;
  std::vector<ModelParts::Run> runs;  ///< in layer order; Run::kind indexes `kinds`
};

/// Returns the distinct layer configurations and their order. Identical layers share one
/// configuration even if they are not adjacent. Only the first `num_layers` layers count.
LayerOrder order_of(const Model& model, std::int64_t num_layers) {
  const std::vector<LayerRun> listed = model.layer_runs.empty()
                                           ? std::vector{LayerRun{.count = model.num_layers}}
                                           : model.layer_runs;
  const Experts& experts = model.experts;
  LayerOrder order;
  const auto append = [&](const LayerRun& run, std::int64_t layer, std::int64_t count) {
    const bool dense =
        experts.are_used() && !(run.mlp && run.experts && has_experts(experts, layer));
    const auto found = std::ranges::find_if(order.kinds, [&](const LayerKind& kind) {
      return kind.dense == dense && kind.is_like(run);
    });
    const auto at = static_cast<std::uint32_t>(found - order.kinds.begin());
    if (at == order.kinds.size()) order.kinds.push_back({run, dense});
    if (order.runs.empty() || order.runs.back().kind != at)
      order.runs.push_back({.kind = at, .count = 0});
    order.runs.back().count += count;
  };
  const bool mixed = experts.are_used() && (experts.dense_layers > 0 || experts.every > 1);
  std::int64_t layer = 0;
  for (std::size_t i = 0; layer < num_layers; i = (i + 1) % listed.size()) {
    const std::int64_t end = std::min(layer + listed[i].count, num_layers);
    for (const std::int64_t step = mixed ? 1 : end - layer; layer < end; layer += step)
      append(listed[i], layer, step);
  }
  return order;
}

}  // namespace

bool is_layer_stack(const Model& model) { return !model.composition; }

std::vector<LayerKind> layer_kinds(const Model& model) {
  if (model.composition) return {};
  // Without a list of layers, the kinds repeat after the dense layers and one period of experts.
  const std::int64_t distinct = model.layer_runs.empty()
                                    ? model.experts.dense_layers + model.experts.every
                                    : model.num_layers;
  return order_of(model, std::min(distinct, model.num_layers)).kinds;
}

std::vector<LayerType> layer_types(const Model& model) {
  if (model.composition) return model.composition->layers;
  std::vector<LayerType> types;
  for (const LayerKind& kind : layer_kinds(model)) types.push_back({as_layer(model, kind), kind});
  return types;
}

bool has_block(const Model& model, const std::function<bool(const GenericBlock&)>& holds) {
  const auto& text = composition_of(model).text_model;
  const auto& blocks = text ? text->blocks : model.blocks;
  return blocks && std::ranges::any_of(*blocks, holds);
}

bool has_recurrent_mixer(const Model& model) {
  if (has_block(model, &GenericBlock::carries_state)) return true;
  if (!model.composition)
    return std::ranges::any_of(model.layer_runs, is_recurrent, &LayerRun::mixer);
  return std::ranges::any_of(model.composition->layers,
                             [](const LayerType& layer) { return is_recurrent(layer.kind.mixer); });
}

std::optional<LanguageHead> head_of(const Model& model) {
  return model.composition ? model.composition->head : LanguageHead{.width = model.hidden_size};
}

ModelParts parts_of(const Model& model) {
  if (model.composition) return parts_of_composition(model);
  const auto [kinds, runs] = order_of(model, model.num_layers);
  ModelParts parts;
  parts.kinds = {[&](const LocalShape& shape) { return embedding_graph(model, shape); }};
  for (const LayerKind& kind : kinds)
    parts.kinds.push_back(
        [&model, kind](const LocalShape& shape) { return layer_graph(model, shape, kind); });
  parts.kinds.push_back([&](const LocalShape& shape) { return head_graph(model, shape); });

  parts.runs.push_back({.kind = 0});
  for (const ModelParts::Run& run : runs)
    parts.runs.push_back({.kind = run.kind + 1, .count = run.count});
  parts.runs.push_back({.kind = static_cast<std::uint32_t>(kinds.size() + 1)});
  return parts;
}

Model as_layer(const Model& model, const LayerKind& kind) {
  Model own = model;
  if (kind.num_heads > 0) own.num_heads = kind.num_heads;
  if (kind.num_kv_heads > 0) own.num_kv_heads = kind.num_kv_heads;
  if (kind.head_dim > 0) own.head_dim = kind.head_dim;
  if (kind.ffn_hidden_size > 0) own.ffn_hidden_size = kind.ffn_hidden_size;
  if (!kind.rotary && own.position_embedding == PositionEmbedding::kRotary)
    own.position_embedding = PositionEmbedding::kNone;
  if (kind.dense) own.experts = {};
  if (kind.used_mixer() != Mixer::kAttention) {
    own.latent_attention = {};
    own.indexer = {};
    own.grouped_output = {};
    own.qk_norm = QkNorm::kNone;
    own.attention_sinks = own.attention_output_gate = false;
  }
  return own;
}

std::vector<std::int64_t> layer_costs(const Model& model) {
  std::vector<std::int64_t> costs;
  if (model.composition) {
    const ModelParts parts = parts_of(model);
    for (const ModelParts::Run& run : parts.runs)
      costs.insert(costs.end(), static_cast<std::size_t>(run.count),
                   parts.kinds[run.kind]({.seq_len = 1}).parameters(WeightHome::kGraph));
    return {costs.begin() + 1, costs.end() - 1};
  }
  const LayerOrder order = order_of(model, model.num_layers);
  for (const auto [kind, count] : order.runs) {
    const LayerKind& run = order.kinds[kind];
    const Model layer = as_layer(model, run);
    const bool dense = !layer.experts.are_used();
    const std::int64_t hidden = model.hidden_size;
    const std::int64_t ffn = dense ? layer.ffn_hidden_size
                                   : layer.experts.per_token * layer.experts.ffn_hidden_size +
                                         layer.experts.shared_ffn_hidden_size;
    costs.insert(
        costs.end(), static_cast<std::size_t>(count),
        (run.used_mixer() != Mixer::kNone || !run.blocks.empty() ? 4 * hidden * hidden : 0) +
            (run.mlp ? 3 * hidden * ffn : 0));
  }
  return costs;
}

Model with_layers(const Model& model, const LayerKind& kind, std::int64_t count) {
  Model result = model;
  result.num_layers = count;
  result.experts.dense_layers = 0;
  result.experts.every = 1;
  // Clear the MoE settings if these layers are dense only because of their position in the model
  // (`dense_layers` or `every`). Keep the settings if the model's "layers" list declares the layers
  // dense, because the multi-token prediction layers then still use experts.
  if (kind.dense && kind.mlp && kind.experts) result.experts = {};
  if (model.layer_runs.empty()) return result;
  result.layer_runs = {kind};
  result.layer_runs.front().count = count;
  return result;
}

}  // namespace stepcast
