// Where the weights of a graph lie in their buffer. Weights that are treated alike lie together, so
// that shards, reductions and norms work on a few long runs instead of many tensors.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/lowering/parameter_group.h"

namespace stepcast {

/// A stretch of a buffer of weights, and of their gradients.
struct WeightRun {
  std::int64_t offset = 0;
  std::int64_t count = 0;    ///< elements; where ranks share them out, padded to equal parts
  std::int64_t padding = 0;  ///< of them, behind the weights
  bool whole = false;        ///< tensor-parallel ranks hold the same
  bool partial = false;      ///< each of them has a part of the gradient's sum
};

/// The weights that a graph has in one parameter group.
struct WeightPlacement {
  ParameterGroup group;
  std::vector<std::int64_t> offsets;  ///< by WeightId; of those that live here
  std::vector<WeightRun> runs;        ///< one after the other, without gaps
  std::int64_t size = 0;              ///< elements, with padding
  std::int64_t scaled = 0;            ///< of them, those that products read in 8 or 4 bits
  Bytes scaled_size{0};               ///< of one copy of those
};

/// Returns a placement for each parameter group of `graph`: dense weights, experts, and the word
/// embedding, in that order.
std::vector<WeightPlacement> place_weights(const OperatorGraph& graph, const Step& step);

/// What travels when all of these weights are gathered.
Bytes gathered_size(const WeightPlacement& placement, const Step& step);

}  // namespace stepcast
