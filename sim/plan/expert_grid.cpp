#include "sim/plan/expert_grid.h"

#include <algorithm>

namespace stepcast {

ExpertGrid::ExpertGrid(const Plan& plan)
    : tensor_ranks(plan.experts.tensor_ranks > 0 ? plan.experts.tensor_ranks : plan.tp),
      ranks(plan.experts.ranks),
      copies(plan.tp * plan.cp * plan.replicas_of_site() / (tensor_ranks * ranks)),
      sharers(std::max<std::int64_t>(plan.tp * plan.sharers() / (tensor_ranks * ranks), 1)),
      near(std::clamp<std::int64_t>(plan.experts.node_gpus / tensor_ranks, 1, ranks)),
      is_own(ranks > 1 || tensor_ranks != plan.tp) {}

ExpertGrid::Place ExpertGrid::place(const Plan& plan, const RankCoordinates& at) const {
  const std::int64_t number =
      at[Axis::kTensor] + plan.tp * (at[Axis::kContext] + plan.cp * at[Axis::kData]);
  return {.tensor = number % tensor_ranks,
          .expert = number / tensor_ranks % ranks,
          .copy = number / (tensor_ranks * ranks)};
}

}  // namespace stepcast
