// Finds the best number of GPUs to rent under one price offer. README.md describes the method.
//
// The GPU time of a step, G(n) = n * step time on n GPUs, is constant under perfect scaling, and
// otherwise changes slowly. The step time at an untried count is therefore estimated as G(n) / n,
// with G interpolated linearly between the nearest counts that have a plan. The most promising
// count is first screened by simulating the best plans of other counts, and then gets a full plan
// search. This repeats until no estimate clearly beats the best result. The estimates are not
// bounds, so the best count can be missed.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/apps/choose/offers/cluster_plans.h"

namespace stepcast {

/// Returns the candidate GPU counts up to `most`, in ascending order, for nodes of `node_gpus`
/// GPUs. The candidates are every count below one node, node counts of 1, 3, 5 or 7 times a power
/// of two, and multiples of the node size that divide the global batch size `batch`. A rack-scale
/// node is treated as several nodes of eight GPUs.
std::vector<std::int64_t> gpu_counts(std::int64_t node_gpus, std::int64_t most, std::int64_t batch);

/// Returns the nearest GPU counts below and above `answer.num_gpus` that `offer` allows. Considers
/// only counts of the form d * 2^k, where d divides the global batch size.
std::vector<std::int64_t> neighboring_counts(const OfferComparison& comparison, const Offer& offer,
                                             const ClusterAnswer& answer);

struct SizeFindings {
  /// The index in OfferComparison::answers of the result for the best GPU count. If no count has a
  /// feasible plan, the indexed result holds the reason.
  std::size_t answer = 0;
  std::int64_t max_gpus = 0;  ///< the largest GPU count that the offer allows
};

/// Finds the best GPU count for the price offer `comparison.offers[offer]`. `clusters` must append
/// its search results to `comparison.answers`, because the return value indexes that list.
SizeFindings search_sizes(const OfferComparison& comparison, std::size_t offer,
                          ClusterPlans& clusters);

}  // namespace stepcast
