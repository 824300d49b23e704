// A rank's weights as shards of the model's tensors: initial values that do not depend on the
// parallelism plan, and the mapping from shard elements to the unsharded tensor.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "kernels/runtime/live/live_rank.h"
#include "sim/program/program.h"

namespace stepcast {

/// The weights of DPO's reference model are named with this prefix, followed by the name of the
/// corresponding trained weight.
inline constexpr std::string_view kReferencePrefix = "reference.";

/// Identifies a rank's shard of a weight tensor: `index` among the `ranks` that split each matrix
/// (tensor parallelism), and `dealt_index` among the `dealt_ranks` that hold different matrices
/// (expert parallelism).
struct ShardPlace {
  std::int64_t ranks = 1, index = 0;
  std::int64_t dealt_ranks = 1, dealt_index = 0;
};
ShardPlace shard_place(const WeightTensor& weight, const LiveRank& rank);

/// Returns the number of elements of the unsharded weight tensor, given the shape of one shard.
std::int64_t global_elements(const WeightShape& shape, const ShardPlace& place);

/// Maps element `local` of a rank's weight shard to its index in the unsharded tensor (matrix by
/// matrix, row-major).
std::int64_t global_element(const WeightShape& shape, const ShardPlace& place, std::int64_t local);

/// A range of elements that is contiguous both in a rank's weight shard (from `local`) and in the
/// unsharded tensor (from `global`).
struct ElementRun {
  std::int64_t local = 0, global = 0, count = 0;
};
/// Splits the `count` elements of a weight shard that start at `first` into ranges that are also
/// contiguous in the unsharded tensor, and returns them in order.
std::vector<ElementRun> element_runs(const WeightShape& shape, const ShardPlace& place,
                                     std::int64_t first, std::int64_t count);

/// Returns the initial value of one element of the unsharded tensor `weight`: 0, 1, or a normal
/// random number determined by the tensor's name, `element` and `seed`.
float initial_value(const WeightTensor& weight, std::int64_t element, std::uint64_t seed);

/// The elements of a tensor-parallel weight shard that a rank stores: all of them, unless ZeRO or
/// FSDP shards them further (WeightTensor::shared).
struct LocalShard {
  std::int64_t first = 0;   ///< index of the first stored element in the tensor-parallel shard
  std::int64_t count = 0;   ///< number of stored elements; may be 0
  std::int64_t offset = 0;  ///< index of the first stored element in the rank's buffer
};
LocalShard held_parameters(const WeightTensor& tensor, const LiveRank& rank);
LocalShard held_gradients(const WeightTensor& tensor, const LiveRank& rank);

/// Fills `shard` with the initial values of this rank's entire tensor-parallel shard of `weight`,
/// including the elements that ZeRO or FSDP stores on other ranks.
void initialise(const WeightTensor& weight, const LiveRank& rank, std::uint64_t seed,
                std::span<float> shard);

}  // namespace stepcast
