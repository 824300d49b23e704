#include "sim/lowering/job_layout.h"

#include "sim/lowering/pipeline/pipeline_directions.h"
#include "sim/lowering/replicas/gossip.h"
#include "sim/model/tasks.h"
#include "sim/program/channels.h"

namespace stepcast {
namespace {

/// Whether the parts of the model go back through the stages once they are at the last one.
bool returns(const Plan& plan, const Schedule& schedule) {
  const auto stages = static_cast<std::uint32_t>(plan.pp);
  return schedule.place(num_places(plan, schedule) - 1, stages).back;
}

}  // namespace

void place_ranks(Job& job, const Model& model, const Plan& plan, const Schedule& schedule,
                 std::span<const GroupRow> groups) {
  const RankGrid grid(plan);
  const bool back = returns(plan, schedule), ring = plan.virtual_stages > 1 && !back;
  const std::size_t first_back = first_channels().size() + groups.size() - kNumFirstGroups;
  const std::int64_t of_stage = std::ssize(job.programs) / plan.pp;
  job.ranks.resize(static_cast<std::size_t>(grid.size()));
  for (std::int64_t rank = 0; rank < grid.size(); ++rank) {
    const RankCoordinates at = grid.coordinates(rank);
    const std::int64_t stage = at[Axis::kPipeline];
    const auto at_stage = [&](std::int64_t other) {
      RankCoordinates there = at;
      there[Axis::kPipeline] = other % plan.pp;
      return static_cast<Rank>(grid.rank(there));
    };
    RankPlace& place = job.ranks[static_cast<std::size_t>(rank)];
    const std::int64_t within_stage =
        plan.between_sites.own_tasks ? task_of(model, plan.sites - 1 - at[Axis::kSite], plan.sites)
                                     : at[Axis::kContext] % of_stage;
    place.program = static_cast<std::uint32_t>(stage * of_stage + within_stage);
    place.dp_index =
        static_cast<std::uint32_t>(at[Axis::kSite] * plan.replicas_of_site() + at[Axis::kData]);
    place.tp_index = static_cast<std::uint32_t>(at[Axis::kTensor]);
    place_among_neighbours(place, first_back + (back ? 4 : 0), plan, grid, at);
    if (plan.pp == 1) continue;
    const Rank next = ring || stage + 1 < plan.pp ? at_stage(stage + 1) : kNone;
    const Rank previous = ring || stage > 0 ? at_stage(stage - 1 + plan.pp) : kNone;
    set_neighbours(place, previous, next);
    if (back) place_on_way_back(place, first_back, previous, next);
  }
  place_groups(job, model, plan, groups);
}

}  // namespace stepcast
