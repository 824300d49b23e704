// The reduced search effort for comparisons of many clusters and GPU counts.
#pragma once

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the lowest factor on SearchOptions::effort that keeps the result within about
/// kSearchMargin of the best. MoE models keep the full effort: they have so many families of plans
/// that a short search missed the best by up to 11 %.
inline double least_effort(const Scenario& question) {
  return question.model.experts.are_used() ? 1 : 0.15;
}

}  // namespace stepcast
