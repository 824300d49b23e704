// Searches the GPU counts of one offer for its best choice. README.md describes the method.
//
// The GPU time of a step, G(n) = n * step time on n GPUs, is constant under perfect scaling, and
// otherwise changes slowly. An untried count is therefore estimated at G(n) / n, with G
// interpolated linearly between the nearest counts that have a plan. The most promising count is
// first screened (it tries the plans that won at other counts) and then fully searched, until no
// estimate clearly beats the best choice. The estimates are not bounds, so the best count can be
// missed.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/offers/cluster_plans.h"

namespace stepcast {

/// Returns the GPU counts up to `most` that are considered for nodes of `node_gpus` GPUs and the
/// global batch size `batch`, in ascending order: parts of a node, then whole nodes in steps of at
/// most a quarter, and those that divide the batch. A rack counts as nodes of eight GPUs.
std::vector<std::int64_t> gpu_counts(std::int64_t node_gpus, std::int64_t most, std::int64_t batch);

/// Returns the next smaller and the next larger count than that of `answer` under `offer`, among
/// those that divide the batch well.
std::vector<std::int64_t> neighboring_counts(const OfferComparison& comparison, const Offer& offer,
                                             const ClusterAnswer& answer);

struct SizeFindings {
  /// The index of the answer with the best count. If no count has a plan, that answer says why.
  std::size_t answer = 0;
  std::int64_t max_gpus = 0;  ///< the largest count that the offer allows
};

/// Finds the best GPU count for `comparison.offers[offer]`. `clusters` must store its results in
/// `comparison`.
SizeFindings search_sizes(const OfferComparison& comparison, std::size_t offer,
                          ClusterPlans& clusters);

}  // namespace stepcast
