// Searches the GPU counts of one offer for its best choice. README.md describes the method.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/offers/cluster_plans.h"

namespace stepcast {

/// Returns the GPU counts up to `most` that are considered for nodes of `node_gpus` GPUs and the
/// global batch size `batch`, in ascending order: parts of a node, then whole nodes in steps of at
/// most a quarter, and those that divide the batch. A rack counts as nodes of eight GPUs.
std::vector<std::int64_t> gpu_counts(std::int64_t node_gpus, std::int64_t most, std::int64_t batch);

struct SizeFindings {
  /// Indices of answers: the best count, and then the next smaller and the next larger one, which
  /// may not have been tried. If no count has a plan, the only answer says why.
  std::vector<std::size_t> answers;
  std::int64_t most_gpus = 0;  ///< the largest count that the offer allows
};

/// Searches the offer number `offer`. `clusters` must store its answers in `comparison`. If its
/// plan searches are rough, fewer counts are tried, and the best one may only have been screened.
SizeFindings search_sizes(const OfferComparison& comparison, std::size_t offer,
                          ClusterPlans& clusters);

}  // namespace stepcast
