// A rank's weights as shards of the model's tensors: initial values that do not depend on the plan,
// and the mapping from shard elements to the unsharded tensor.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "kernels/runtime/live/live_rank.h"
#include "sim/program/program.h"

namespace stepcast {

/// Identifies a rank's shard: its index among the ranks that split each matrix, and among the ranks
/// that hold different matrices.
struct ShardPlace {
  std::int64_t ranks = 1, index = 0;
  std::int64_t dealt_ranks = 1, dealt_index = 0;
};
ShardPlace shard_place(const WeightTensor& weight, const LiveRank& rank);

/// Returns the number of elements of the unsharded tensor.
std::int64_t global_elements(const WeightShape& shape, const ShardPlace& place);

/// Returns the index in the unsharded tensor (matrix by matrix, row-major) of element `local` of
/// the shard.
std::int64_t global_element(const WeightShape& shape, const ShardPlace& place, std::int64_t local);

/// A range of elements that is contiguous in both the shard and the unsharded tensor.
struct ElementRun {
  std::int64_t local = 0, global = 0, count = 0;
};
/// Returns the contiguous ranges, in order, of the `count` shard elements starting at `first`.
std::vector<ElementRun> element_runs(const WeightShape& shape, const ShardPlace& place,
                                     std::int64_t first, std::int64_t count);

/// Returns the initial value of an element of the tensor with that name.
float initial_value(const WeightTensor& weight, std::int64_t element, std::uint64_t seed);

/// The elements of a tensor-parallel shard that a rank stores: all of them, unless they are sharded
/// further (WeightTensor::shared).
struct LocalShard {
  std::int64_t first = 0;   ///< in the shard
  std::int64_t count = 0;   ///< may be 0
  std::int64_t offset = 0;  ///< of the first element, in the buffer
};
LocalShard held_parameters(const WeightTensor& tensor, const LiveRank& rank);
LocalShard held_gradients(const WeightTensor& tensor, const LiveRank& rank);

/// Initializes this rank's entire tensor-parallel shard, including elements stored on other ranks.
void initialise(const WeightTensor& weight, const LiveRank& rank, std::uint64_t seed,
                std::span<float> shard);

}  // namespace stepcast
