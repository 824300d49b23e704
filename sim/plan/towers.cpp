#include "sim/plan/towers.h"

#include <algorithm>
#include <string>
#include <utility>

#include "sim/base/fields/field_table.h"
#include "sim/model/composition.h"

namespace stepcast {
namespace {

/// Returns why plan.towers, which gives model components such as a vision encoder their own
/// pipeline stages, conflicts with the model or the rest of the plan. Returns "" if it is valid.
std::string why_not_towers(const Model& model, const Plan& plan) {
  if (plan.virtual_stages > 1) return "would share ranks with virtual_stages; set those to 1";
  const std::vector<Part>& parts = composition_of(model).parts;
  std::int64_t stages = 0;
  for (const Tower& tower : plan.stages->towers) {
    stages += tower.stages;
    if (std::ranges::find(parts, tower.part, &Part::name) != parts.end()) continue;
    std::string known;
    for (const Part& part : parts) known += (known.empty() ? "" : ", ") + part.name;
    return "names \"" + tower.part + "\", which is not a part of the model; it has " + known;
  }
  if (stages == plan.pp) return "";
  return "has " + std::to_string(stages) +
         " stages, and must have pp = " + std::to_string(plan.pp) + "; change one of them";
}

}  // namespace

void read_towers(const JsonValue& value, Problems& problems, Plan& plan) {
  std::vector<Tower> towers;
  for (const std::string& name : value.keys())
    towers.push_back({.part = name, .stages = value.member(name)->as_integer().value_or(0)});
  const auto is_count = [](const Tower& tower) {
    return tower.stages >= 1 && tower.stages <= 1'000'000;
  };
  if (!towers.empty() && std::ranges::all_of(towers, is_count))
    field_access::to_change(plan.stages).towers = std::move(towers);
  else
    problems.add(value.problem(
        R"(must give parts of the model 1 stage or more, as {"vision": 3, "text": 1})"));
}

std::string towers_json(const Plan& plan) {
  JsonWriter json;
  json.begin_object();
  for (const Tower& tower : field_access::to_read(plan.stages).towers)
    json.member(tower.part, tower.stages);
  json.end_object();
  return json.text();
}

std::vector<PartLayers> parts_of_towers(const Model& model, const Plan& plan, Problem& why) {
  const auto refuse = [&](std::string message) {
    why = {.path = "plan.towers", .message = std::move(message)};
    return std::vector<PartLayers>{};
  };
  if (std::string wrong = why_not_towers(model, plan); !wrong.empty())
    return refuse(std::move(wrong));
  const std::vector<Tower>& towers = plan.stages->towers;
  std::vector<PartLayers> stages;
  // The number of layers assigned to pipeline stages so far. The embedding and the head count as
  // one layer each.
  std::int64_t placed = 0;
  for (const Part& part : composition_of(model).parts) {
    const auto tower = std::ranges::find(towers, part.name, &Tower::part);
    if (tower == towers.end()) continue;
    const bool is_last = std::ssize(stages) + tower->stages == plan.pp;
    const std::int64_t pieces =
        (is_last ? model.num_layers + 2 : last_piece_of(model, part) + 1) - placed;
    if (pieces == 0)
      return refuse("has \"" + part.name +
                    "\", which can't be placed on a different pipeline stage than the preceding "
                    "tower; remove it from the list");
    if (pieces < tower->stages)
      return refuse("gives \"" + part.name + "\" " + std::to_string(tower->stages) +
                    " stages, but it can be split into " + std::to_string(pieces) +
                    " at most; give it fewer");
    // If the tower's subgraphs (layers) do not divide evenly among its pipeline stages, give the
    // remainder to the stages at both ends, because the first and last subgraphs are small.
    const std::int64_t left = pieces % tower->stages;
    for (std::int64_t i = 0; i < tower->stages; ++i) {
      const bool takes_more = i < (left + 1) / 2 || i >= tower->stages - left / 2;
      stages.push_back({.layers = pieces / tower->stages + (takes_more ? 1 : 0)});
    }
    placed += pieces;
  }
  stages.front().embedding = stages.back().head = true;
  --stages.front().layers;
  --stages.back().layers;
  return stages;
}

}  // namespace stepcast
