#include "sim/apps/choose/search/balanced_layout.h"

#include <algorithm>
#include <cmath>

#include "sim/model/parts.h"
#include "sim/plan/layout_text.h"

namespace stepcast {
namespace {

/// Returns `stages` with `layers[c]` layers on virtual stage c, the embedding on the first and the
/// head on the last.
std::shared_ptr<const StagePlan> with_layout(const std::shared_ptr<const StagePlan>& stages,
                                             const std::vector<std::int64_t>& layers) {
  StagePlan result = stages ? *stages : StagePlan{};
  result.parts.clear();
  for (const std::int64_t count : layers) result.parts.push_back({.layers = count});
  result.parts.front().embedding = result.parts.back().head = true;
  result.layout = layout_text(result.parts, 0);
  return std::make_shared<const StagePlan>(std::move(result));
}

}  // namespace

std::int64_t head_in_layers(const Model& model) {
  const auto head = static_cast<double>(model.num_logits() * model.hidden_size);
  const double tables = static_cast<double>(model.vocab_size * model.hidden_size) +
                        (model.tied_embeddings ? 0 : head);
  const double layer = (static_cast<double>(active_parameters(model)) - tables) /
                       static_cast<double>(model.num_layers + model.more_predictions);
  return model.more_predictions +
         std::llround(static_cast<double>(1 + model.more_predictions) * head / layer);
}

std::shared_ptr<const StagePlan> balanced_layout(const std::shared_ptr<const StagePlan>& stages,
                                                 std::int64_t layers, std::int64_t head,
                                                 std::int64_t chunks) {
  const std::int64_t longest = (layers + head + chunks - 1) / chunks;
  const std::int64_t last = std::max<std::int64_t>(longest - head, 0);
  const std::int64_t others = chunks - 1, each = (layers - last) / others;
  const std::int64_t shorter = others - (layers - last) % others;
  const bool is_even = shorter == others && each == last;
  if (is_even || (each == 0 && shorter > 1)) return nullptr;
  std::vector<std::int64_t> counts(static_cast<std::size_t>(chunks), each + 1);
  std::fill_n(counts.begin(), shorter, each);
  counts.back() = last;
  return with_layout(stages, counts);
}

std::shared_ptr<const StagePlan> layout_by_speed(const std::shared_ptr<const StagePlan>& stages,
                                                 std::int64_t layers, std::int64_t head,
                                                 std::int64_t chunks,
                                                 const std::vector<double>& speeds) {
  if (layers < chunks) return nullptr;
  std::vector<std::int64_t> counts(static_cast<std::size_t>(chunks), 1);
  const auto time_with_one_more = [&](std::size_t chunk) {
    return static_cast<double>(counts[chunk] + 1 + (chunk + 1 == counts.size() ? head : 0)) /
           speeds[chunk % speeds.size()];
  };
  // Greedily give each remaining layer to the virtual stage that has the shortest time after adding
  // the layer. Ties go to the later stage.
  for (std::int64_t left = layers - chunks; left > 0; --left) {
    std::size_t best = 0;
    for (std::size_t chunk = 1; chunk < counts.size(); ++chunk)
      if (time_with_one_more(chunk) <= time_with_one_more(best)) best = chunk;
    ++counts[best];
  }
  return with_layout(stages, counts);
}

}  // namespace stepcast
