// Weights of a rank as shards of the model's: initial values that are the same under every plan,
// and where each element of a shard lies in the whole tensor.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "kernels/runtime/live/live_rank.h"
#include "sim/program/program.h"

namespace stepcast {

/// Which shard a rank has: its index among those that split each matrix, and among those that hold
/// other matrices.
struct ShardPlace {
  std::int64_t ranks = 1, index = 0;
  std::int64_t dealt_ranks = 1, dealt_index = 0;
};
ShardPlace shard_place(const WeightTensor& weight, const LiveRank& rank);

/// Elements of the whole tensor.
std::int64_t global_elements(const WeightShape& shape, const ShardPlace& place);

/// Where element `local` of the shard lies in the whole tensor: matrix by matrix, row-major.
std::int64_t global_element(const WeightShape& shape, const ShardPlace& place, std::int64_t local);

/// Elements that follow each other in a shard and in the whole tensor.
struct ElementRun {
  std::int64_t local = 0, global = 0, count = 0;
};
/// Of the `count` elements from `first` on of the shard, in their order.
std::vector<ElementRun> element_runs(const WeightShape& shape, const ShardPlace& place,
                                     std::int64_t first, std::int64_t count);

/// Initial value of an element of the tensor with that name.
float initial_value(const WeightTensor& weight, std::int64_t element, std::uint64_t seed);

/// The elements of a tensor-parallel shard that a rank keeps: all of them, unless ranks share them
/// out (WeightTensor::shared).
struct HeldPart {
  std::int64_t first = 0;   ///< in the shard
  std::int64_t count = 0;   ///< may be 0
  std::int64_t offset = 0;  ///< of the first one, in the buffer
};
HeldPart held_parameters(const WeightTensor& tensor, const LiveRank& rank);
HeldPart held_gradients(const WeightTensor& tensor, const LiveRank& rank);

/// Fills this rank's shard, what others keep of it included.
void initialise(const WeightTensor& weight, const LiveRank& rank, std::uint64_t seed,
                std::span<float> shard);

}  // namespace stepcast
