#include "sim/model/parts.h"

#include <algorithm>
#include <utility>

#include "sim/model/composition.h"

namespace stepcast {

std::vector<std::uint32_t> ModelParts::in_order() const {
  std::vector<std::uint32_t> order;
  for (const Run& run : runs)
    order.insert(order.end(), static_cast<std::size_t>(run.count), run.kind);
  return order;
}

namespace {

/// Layers as lists of the model have them, without a word about experts.
std::vector<LayerRun> listed_runs(const Model& model) {
  if (model.layer_runs.empty()) return {{.count = model.num_layers}};
  return model.layer_runs;
}

bool has_experts(const Experts& experts, std::int64_t layer) {
  return layer >= experts.dense_layers && (layer - experts.dense_layers + 1) % experts.every == 0;
}

struct LayerOrder {
  std::vector<LayerKind> kinds;
  std::vector<ModelParts::Run> runs;  ///< from the first layer to the last; they count `kinds`
};

/// A kind for each run of the list, or with experts for each that has layers with or without.
LayerOrder order_of(const Model& model) {
  const std::vector<LayerRun> listed = listed_runs(model);
  LayerOrder order;
  const bool mixed =
      model.experts.are_used() && (model.experts.dense_layers > 0 || model.experts.every > 1);
  std::int64_t left = model.num_layers;
  if (!mixed) {
    for (const LayerRun& run : listed) order.kinds.push_back({run});
    for (std::size_t i = 0; left > 0; i = (i + 1) % listed.size()) {
      const std::int64_t count = std::min(listed[i].count, left);
      order.runs.push_back({.kind = static_cast<std::uint32_t>(i), .count = count});
      left -= count;
    }
    return order;
  }
  std::vector<std::pair<std::size_t, bool>> found;  // run of the list, dense
  std::int64_t in_run = 0;
  for (std::size_t i = 0; left > 0; --left) {
    const std::pair kind{i, !has_experts(model.experts, model.num_layers - left)};
    const auto at = static_cast<std::size_t>(std::ranges::find(found, kind) - found.begin());
    if (at == found.size()) {
      found.push_back(kind);
      order.kinds.push_back({listed[i], kind.second});
    }
    if (order.runs.empty() || order.runs.back().kind != at)
      order.runs.push_back({.kind = static_cast<std::uint32_t>(at), .count = 0});
    ++order.runs.back().count;
    if (++in_run == listed[i].count) {
      in_run = 0;
      i = (i + 1) % listed.size();
    }
  }
  return order;
}

}  // namespace

std::vector<LayerKind> layer_kinds(const Model& model) { return order_of(model).kinds; }

std::vector<LayerType> layer_types(const Model& model) {
  if (model.composition) return model.composition->layers;
  std::vector<LayerType> types;
  for (const LayerKind& kind : layer_kinds(model)) types.push_back({as_layer(model, kind), kind});
  return types;
}

std::optional<LanguageHead> head_of(const Model& model) {
  return model.composition ? model.composition->head : LanguageHead{.width = model.hidden_size};
}

ModelParts parts_of(const Model& model) {
  if (model.composition) return parts_of_composition(model);
  const auto [kinds, runs] = order_of(model);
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
  if (kind.ffn_hidden_size > 0) own.ffn_hidden_size = kind.ffn_hidden_size;
  if (!kind.rotary && own.position_embedding == PositionEmbedding::kRotary)
    own.position_embedding = PositionEmbedding::kNone;
  if (kind.dense) own.experts = {};
  return own;
}

Model with_layers(const Model& model, const LayerKind& kind, std::int64_t count) {
  Model result = model;
  result.num_layers = count;
  result.experts.dense_layers = 0;
  result.experts.every = 1;
  if (kind.dense) result.experts = {};
  if (model.layer_runs.empty()) return result;
  result.layer_runs = {kind};
  result.layer_runs.front().count = count;
  return result;
}

}  // namespace stepcast
