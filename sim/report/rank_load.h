// Expert load imbalance of an MoE prediction.
#pragma once

#include "sim/plan/expert_grid.h"
#include "sim/plan/expert_load.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the number of tokens routed to the experts of the most loaded rank, relative to the
/// mean. Every rank is timed with this load.
inline double fullest_rank(const Scenario& scenario) {
  return fullest_rank(scenario.training.expert_load.get(), scenario.model.experts,
                      ExpertGrid(scenario.plan).ranks, scenario.plan.experts.capacity_factor);
}

}  // namespace stepcast
