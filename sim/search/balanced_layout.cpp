#include "sim/search/balanced_layout.h"

#include <algorithm>
#include <cmath>

#include "sim/model/parts.h"
#include "sim/plan/layout_text.h"

namespace stepcast {

std::int64_t head_in_layers(const Model& model) {
  const auto head = static_cast<double>(model.vocab_size * model.hidden_size);
  const auto tables = (model.tied_embeddings ? 1 : 2) * head;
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
  StagePlan result = stages ? *stages : StagePlan{};
  result.parts.clear();
  for (std::int64_t chunk = 0; chunk < others; ++chunk)
    result.parts.push_back({.embedding = chunk == 0, .layers = chunk < shorter ? each : each + 1});
  result.parts.push_back({.layers = last, .head = true});
  result.layout = layout_text(result.parts, 0);
  return std::make_shared<const StagePlan>(std::move(result));
}

}  // namespace stepcast
