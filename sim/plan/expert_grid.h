// The process grid of MoE experts. As in Megatron-LM's parallel_state.py, the ranks of a pipeline
// stage are regrouped for expert layers so that etp * ep * edp = tp * cp * dp. With several sites,
// each site has its own grid.
//
// Number the ranks with tp varying fastest, then cp, then dp. Each group of etp consecutive ranks
// then shards the same experts, ep consecutive groups hold all experts, and this pattern repeats
// edp times.
#pragma once

#include "sim/plan/rank_grid.h"

namespace stepcast {

struct ExpertGrid {
  /// Computes the expert-parallel group sizes of `plan`, which must have passed check_experts().
  explicit ExpertGrid(const Plan& plan);

  std::int64_t tensor_ranks = 1;  ///< etp: ranks that shard each expert
  std::int64_t ranks = 1;         ///< ep: ranks that partition the experts
  std::int64_t copies = 1;        ///< edp: replicas of each expert
  /// The number of replicas of each expert within one ZeRO or HSDP shard group.
  std::int64_t sharers = 1;
  /// The number of ranks of an expert-parallel group that share a node (see ExpertPlan::node_gpus).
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
