#include "sim/apps/interop/importers/model_identity.h"

#include <cstdlib>
#include <tuple>

#include "sim/base/json_document.h"
#include "sim/scenario/resolve.h"

namespace stepcast {

bool have_same_layers(const Model& one, const Model& other) {
  const auto sizes = [&](Model model) {
    model.vocab_size = one.vocab_size;
    model.max_positions = one.max_positions;
    model.tied_embeddings = one.tied_embeddings;
    return std::tuple(model.num_layers, model.hidden_size, model.num_heads,
                      count_parameters(model).total);
  };
  return sizes(one) == sizes(other);
}

std::map<std::string, Model> shipped_language_models(std::int64_t layers, const Library& library) {
  std::map<std::string, Model> models;
  for (const auto& [name, file] : shipped_files(library, &Library::model_file)) {
    try {
      // Loading a model builds its graph, so files that cannot match are skipped first.
      const JsonValue root = read_json_file(file).root();
      const auto stated = root.member("num_layers");
      if (root.member("parts") || (layers > 0 && stated && stated->as_integer() != layers))
        continue;
      if (Model model = load_model(name, library); layers == 0 || model.num_layers == layers)
        models.emplace(name, std::move(model));
    } catch (const Error&) {
      continue;  // An invalid file in a user's library must not prevent an unrelated import.
    }
  }
  return models;
}

std::string name_by_sizes(const Model& model, const Library& library) {
  std::string name = parameter_count_text(count_parameters(model).total) + " model";
  // Padding is assumed to change a vocabulary by less than 2 %. The nearest vocabulary wins.
  std::int64_t nearest = model.vocab_size / 50 + 1;
  for (const auto& [file, shipped] : shipped_language_models(model.num_layers, library)) {
    const std::int64_t distance = std::abs(shipped.vocab_size - model.vocab_size);
    if (distance >= nearest || shipped.vision || shipped.tied_embeddings != model.tied_embeddings ||
        !have_same_layers(model, shipped))
      continue;
    nearest = distance;
    name = shipped.name;
  }
  return name;
}

}  // namespace stepcast
