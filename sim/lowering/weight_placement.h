// Where the weights of a graph lie in their buffer. Weights that are treated alike lie together, so
// that shards, reductions and norms work on a few long runs instead of many tensors.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "sim/lowering/step.h"

namespace stepcast {

// A parameter group describes how a set of weights is handled: whether the weights are trained,
// their dtypes, and the ranks over which they are sharded. Dense weights, experts, the word
// embedding and frozen weights have different groups, so the rest of the lowering code consults the
// group instead of distinguishing these cases.

/// Identifies a process group by its name in groups.cpp, and gives its number of ranks. No
/// communicator is created for a group of one rank.
struct RankSet {
  std::string_view name;
  std::int64_t size = 1;
};

struct ParameterGroup {
  /// Returns the parameter group (optimizer, dtypes and sharding) of `weight` under the plan of
  /// `step`.
  static ParameterGroup of(const Weight& weight, const Step& step);

  WeightHome home = WeightHome::kGraph;
  const Optimizer* optimizer = nullptr;  ///< null for frozen weights
  /// Whether the weights are quantized. Each buffer element is then one byte of packed data.
  bool quantized = false;
  /// Set if MTP layers are grouped apart from the head, because only they are resharded.
  std::optional<bool> of_mtp_layer = {};

  /// `storage` is the dtype in which the weights are stored, and `read` the dtype in which kernels
  /// read them.
  Dtype storage{}, read{};
  bool has_master = false;  ///< whether the optimizer updates fp32 master weights
  /// The dtypes in which gradients are computed (`computed`), reduced across ranks (`reduced`), and
  /// accumulated over microbatches (`summed`).
  Dtype computed{}, reduced{}, summed{};

  /// The data-parallel ranks that shard one copy of the weights or, without ZeRO, all-reduce their
  /// gradients.
  RankSet data;
  /// The number of ranks that train these weights and reduce their gradients in every step. With
  /// DiLoCo or local SGD, only the ranks of one replica group (site) count. With HSDP, it is a
  /// multiple of `data.size`.
  std::int64_t copies = 1;
  /// Neighboring ranks that shard a second copy of the weights for the backward pass (ZeRO++).
  RankSet secondary;
  RankSet tensor;   ///< tensor-parallel ranks, which split each matrix
  RankSet experts;  ///< expert-parallel ranks, which hold different experts

  bool shards_optimizer = false;
  /// Whether gradients and parameters are sharded (ZeRO-2, ZeRO-3). They may be true with a single
  /// data-parallel rank, whose shard is then the entire tensor.
  bool shards_gradients = false, shards_parameters = false;
  /// Whether each contiguous range of the flat weight buffer is padded to a multiple of
  /// `data.size`.
  bool pads = false;
  CollectiveKind reduction = CollectiveKind::kAllReduce;

  bool trained() const { return optimizer != nullptr; }
  /// Returns whether `weight` belongs to this parameter group. The word embedding matches
  /// regardless of its `frozen` flag, because a tied embedding is the same tensor in every graph
  /// that reads it.
  bool holds(const Weight& weight) const {
    return weight.home == home && weight.quantized == quantized &&
           (!of_mtp_layer || weight.of_mtp_layer == *of_mtp_layer) &&
           (home == WeightHome::kWordEmbedding || weight.frozen != trained());
  }
  bool is_dense() const { return home != WeightHome::kExperts; }
  std::int64_t shard_of(std::int64_t count) const { return (count + data.size - 1) / data.size; }
  /// Returns how many of `count` parameters this rank updates.
  std::int64_t updated(std::int64_t count) const {
    return shards_optimizer ? shard_of(count) : count;
  }
  /// Returns whether the optimizer updates each tensor separately (LAMB, Muon, Adafactor), so that
  /// each needs a separate range of the flat weight buffer.
  bool updates_by_tensor() const;
};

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
