// The reduced search effort for comparisons of many clusters and GPU counts.
#pragma once

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the smallest multiplier for SearchOptions::effort with which a search still finds a plan
/// within about kSearchMargin of the best plan. It is 1 for MoE models, whose search space is so
/// large that a shortened search missed the best plan by up to 11 %.
inline double least_effort(const Scenario& question) {
  return question.model.experts.are_used() ? 1 : 0.15;
}

}  // namespace stepcast
