// Experts use a second process grid over the ranks of a stage: etp * ep * edp = tp * cp * dp, per
// site (Megatron-LM's parallel_state.py). With ranks ordered by tp, then cp, then dp, adjacent
// ranks shard one expert, ep such groups hold all experts, and the following ranks replicate them.
#pragma once

#include "sim/plan/rank_grid.h"

namespace stepcast {

struct ExpertGrid {
  /// Computes the expert-parallel group sizes of `plan`, which must have passed check_experts().
  explicit ExpertGrid(const Plan& plan);

  std::int64_t tensor_ranks = 1;  ///< etp: ranks that shard each expert
  std::int64_t ranks = 1;         ///< ep: ranks that partition the experts
  std::int64_t copies = 1;        ///< edp: replicas of each expert
  std::int64_t sharers = 1;       ///< replicas of each expert within one shard group
  /// Expert-parallel ranks on one node (ExpertPlan::node_gpus).
  std::int64_t near = 1;
  /// Whether experts use this separate process grid; if false, they are placed like all other
  /// weights.
  bool is_own = false;

  struct Place {
    std::int64_t tensor = 0, expert = 0, copy = 0;
  };
  Place place(const Plan& plan, const RankCoordinates& at) const;
};

}  // namespace stepcast
