#include "sim/apps/choose/search/bounds/cut_table.h"

#include <algorithm>
#include <utility>

#include "sim/model/parts.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {

CutTable::CutTable(const Scenario& scenario)
    : scenario_(scenario), order_(parts_of(scenario.model).in_order()) {}

bool CutTable::is_in_full_precision(std::int64_t layer) const {
  const Training& training = scenario_.training;
  const std::int64_t ends =
      size_of(training.precision) == 1 ? training.formats.full_precision_layers : 0;
  return layer < ends || layer >= scenario_.model.num_layers - ends;
}

const ModelCut& CutTable::of(const Plan& plan) {
  const Schedule& schedule = find_schedule(plan);
  const auto stages = static_cast<std::uint32_t>(plan.pp);
  const std::uint32_t count = num_places(plan, schedule);
  const auto [at, is_new] =
      cuts_.try_emplace({plan.pp, plan.virtual_stages, schedule.place(count - 1, stages).back,
                         plan.stages ? plan.stages->layout : ""});
  ModelCut& cut = at->second;
  if (!is_new) return cut;
  cut.first_part.assign(stages, count);
  cut.chunks = placed_parts(scenario_.model, plan, scenario_.traits.stage_balance, schedule.copies);
  for (std::uint32_t number = 0; number < count; ++number) {
    const Chunk& chunk = cut.chunks[number];
    const PartPlace place = schedule.place(number, stages);
    ModelCut::Part part{.stage = place.stage,
                        .chunk = place.chunk,
                        .embedding = chunk.embedding,
                        .head = chunk.head,
                        .layers = std::vector<double>(static_cast<std::size_t>(order_.back()) + 1)};
    for (std::int64_t layer = 0; layer < chunk.num_layers; ++layer) {
      // The embedding is module 0 and has kind 0, so layer i is module i + 1.
      const std::size_t kind = order_[static_cast<std::size_t>(chunk.first_layer + layer) + 1];
      if (is_in_full_precision(chunk.first_layer + layer)) continue;
      if (part.first_layer == 0) part.first_layer = kind;
      part.last_layer = kind;
      ++part.layers[kind];
    }
    cut.longest = std::max(cut.longest, static_cast<double>(chunk.num_layers));
    // Record this stage's earliest virtual stage in forward order. DualPipe has two copies of the
    // model, so compare the positions within a copy.
    std::uint32_t& first = cut.first_part[place.stage];
    const std::uint32_t of_copy = count / schedule.copies;
    if (first == count || number % of_copy < first % of_copy) first = number;
    cut.parts.push_back(std::move(part));
  }
  return cut;
}

}  // namespace stepcast
