#include "sim/apps/interop/importers/torchtitan/torchtitan_flavors.h"

#include <cmath>

namespace stepcast {

bool has_titan_parameters(const Model& model, std::int64_t logged, double tolerance) {
  const ParameterCount count = count_parameters(model);
  const std::int64_t tied = model.tied_embeddings ? count.embedding : 0;
  for (const std::int64_t counted : {count.total, count.total - tied, count.total + tied})
    if (std::abs(static_cast<double>(counted - logged)) <= tolerance * static_cast<double>(logged))
      return true;
  return false;
}

std::optional<Model> printed_titan_model(const LoggedModel& logged) {
  if (logged.config.empty()) return std::nullopt;
  Problems problems;
  Model model;
  try {
    model = read_model(parse_json(logged.config, "").root(), problems);
  } catch (const Error&) {
    // Parsing fails if two logged arguments were converted to the same config.json key.
    return std::nullopt;
  }
  model.name = logged.name;
  if (!problems.empty() || !has_titan_parameters(model, logged.parameters)) return std::nullopt;
  return model;
}

}  // namespace stepcast
