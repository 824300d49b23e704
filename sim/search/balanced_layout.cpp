#include "sim/search/balanced_layout.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <vector>

#include "sim/model/parts.h"

namespace stepcast {
namespace {

std::string layer_letters(std::int64_t layers) {
  return layers > 2 ? "t*" + std::to_string(layers)
                    : std::string(static_cast<std::size_t>(layers), 't');
}

/// Returns a layout such as "Et*3|(t*4|)*6t*3L".
std::string layout_text(const std::vector<std::int64_t>& counts) {
  std::string text = "E" + layer_letters(counts.front()) + "|";
  for (auto at = counts.begin() + 1, last = counts.end() - 1; at != last;) {
    const auto end = std::find_if(at, last, [&](std::int64_t count) { return count != *at; });
    const std::string chunk = layer_letters(*at) + "|";
    text += end - at == 1 ? chunk : "(" + chunk + ")*" + std::to_string(end - at);
    at = end;
  }
  return text + layer_letters(counts.back()) + "L";
}

}  // namespace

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
  std::vector<std::int64_t> counts(static_cast<std::size_t>(chunks), each + 1);
  std::fill_n(counts.begin(), shorter, each);
  counts.back() = last;
  if ((each == 0 && shorter > 1) || std::ranges::count(counts, last) == chunks) return nullptr;
  StagePlan result = stages ? *stages : StagePlan{};
  result.layout = layout_text(counts);
  result.parts = read_layout(result.layout);
  return std::make_shared<const StagePlan>(std::move(result));
}

}  // namespace stepcast
