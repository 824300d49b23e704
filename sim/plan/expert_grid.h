// Experts use a second process grid over the ranks of a stage: etp * ep * edp = tp * cp * dp, per
// site (Megatron-LM's parallel_state.py). With ranks ordered by tp, then cp, then dp, adjacent
// ranks shard one expert, ep such groups hold all experts, and the following ranks replicate them.
#pragma once

#include "sim/plan/rank_grid.h"

namespace stepcast {

struct ExpertGrid {
  /// The plan must have passed check_experts().
  explicit ExpertGrid(const Plan& plan);

  std::int64_t tensor_ranks = 1;  ///< etp: ranks that shard each expert
  std::int64_t ranks = 1;         ///< ep: ranks that partition the experts
  std::int64_t copies = 1;        ///< edp: replicas of each expert
  std::int64_t sharers = 1;       ///< the number of `copies` in one shard group
  std::int64_t near = 1;          ///< the number of `ranks` on one node (ExpertPlan::node_gpus)
  /// If false, experts are placed like all other weights.
  bool is_own = false;

  struct Place {
    std::int64_t tensor = 0, expert = 0, copy = 0;
  };
  Place place(const Plan& plan, const RankCoordinates& at) const;
};

}  // namespace stepcast
