// Experts lie on a second grid over the ranks of a stage: etp * ep * edp = tp * cp * dp, of each
// site (Megatron-LM's parallel_state.py). Numbered as tp, then cp, then dp rises, ranks next to
// each other share out an expert, such groups share out all experts, and what follows trains the
// same ones again.
#pragma once

#include "sim/plan/rank_grid.h"

namespace stepcast {

struct ExpertGrid {
  /// The plan must have passed check_experts().
  explicit ExpertGrid(const Plan& plan);

  std::int64_t tensor_ranks = 1;  ///< etp: share out each expert
  std::int64_t ranks = 1;         ///< ep: share out the experts
  std::int64_t copies = 1;        ///< edp: train the same weights of experts
  std::int64_t sharers = 1;       ///< of `copies`, those in one shard group
  std::int64_t near = 1;          ///< of `ranks`, those on one node (ExpertPlan::node_gpus)
  /// Else experts lie as all other weights do.
  bool is_own = false;

  struct Place {
    std::int64_t tensor = 0, expert = 0, copy = 0;
  };
  Place place(const Plan& plan, const RankCoordinates& at) const;
};

}  // namespace stepcast
