// A parameter group says how some weights are treated: whether they are trained, in which types
// they are held, and over which ranks they are sharded. Dense weights, experts, the word embedding
// and frozen weights differ in their groups, and the rest of lowering reads only those.
#pragma once

#include <cstdint>
#include <string_view>

#include "sim/lowering/step.h"

namespace stepcast {

/// A set of communicating ranks: a row of groups.cpp, which exists if there is more than one rank.
struct RankSet {
  std::string_view name;
  std::int64_t size = 1;
};

struct ParameterGroup {
  /// Returns the group that a weight has in this step.
  static ParameterGroup of(const Weight& weight, const Step& step);

  WeightHome home = WeightHome::kGraph;
  const Optimizer* optimizer = nullptr;  ///< Frozen weights have none.

  Dtype storage{};
  bool has_master = false;  ///< The optimizer updates an fp32 copy.
  /// Gradients are computed, reduced, and summed over microbatches in these types.
  Dtype computed{}, reduced{}, summed{};

  /// These ranks shard one copy of the weights, or all-reduce their gradients without ZeRO.
  RankSet data;
  std::int64_t copies = 1;  ///< Ranks of a site that train the weights; HSDP has several `data`.
  RankSet secondary;        ///< These neighbors shard a second copy for the backward pass.
  RankSet tensor;           ///< These ranks split each matrix.
  RankSet experts;          ///< These ranks hold different matrices of a stack.

  bool shards_optimizer = false;
  /// These two also hold if `data` is one rank, whose shard is then the whole.
  bool shards_gradients = false, shards_parameters = false;
  bool pads = false;  ///< Runs are padded to a multiple of `data.size`.
  CollectiveKind reduction = CollectiveKind::kAllReduce;

  bool trained() const { return optimizer != nullptr; }
  /// A tied word embedding is one tensor, whichever graph reads it.
  bool holds(const Weight& weight) const {
    return weight.home == home &&
           (home == WeightHome::kWordEmbedding || weight.frozen != trained());
  }
  bool is_dense() const { return home != WeightHome::kExperts; }
  std::int64_t shard_of(std::int64_t count) const { return (count + data.size - 1) / data.size; }
  /// Returns how many of `count` parameters this rank updates.
  std::int64_t updated(std::int64_t count) const {
    return shards_optimizer ? shard_of(count) : count;
  }
  /// Returns whether the optimizer needs a separate run for each tensor.
  bool updates_by_tensor() const;
};

}  // namespace stepcast
