// How replicas share out and exchange what they all train. Plan::zero_stage says what is shared
// out; this says among whom, when weights are gathered and gradients reduced, and what lies in the
// memory of the host. Frameworks differ in these choices alone.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace stepcast {

enum class GradReduction : std::uint8_t {
  kReduceScatter,  ///< each rank gets the sum of its own part
  kAllReduce,      ///< each rank gets all of it, and keeps its part
};

enum class GradBuckets : std::uint8_t {
  kEveryChunk,
  kFirstChunk,  ///< of the first stage; every other chunk is one bucket
};

/// What lies in the memory of the host. Each adds to the one before it.
enum class Offload : std::uint8_t {
  kNone,
  kOptimizer,  ///< the optimizer's state; the CPU updates the weights
  kGradients,  ///< their sum, too
  kWeights,    ///< and the weights
};

struct ReplicaPlan {
  /// Ranks that share out one copy of the weights; between such groups gradients are all-reduced.
  /// 0: all ranks that train the same weights.
  std::int64_t shard_group = 0;
  GradReduction grad_reduction = GradReduction::kReduceScatter;
  std::int64_t bucket_elements = 0;  ///< of a gradient bucket; 0: Plan::bucket_size says
  GradBuckets grad_buckets = GradBuckets::kEveryChunk;
  /// Updated weights are gathered bucket by bucket in the first forward pass, not behind the
  /// update.
  bool overlap_param_gather = false;
  // Of shared-out weights:
  bool reshard_after_forward = true;  ///< else they stay gathered until their backward pass
  bool reshard_root = true;           ///< the same of embedding and head
  std::int64_t prefetch = 1;          ///< parts of the model that are gathered ahead
  bool limit_all_gathers = true;      ///< else all of a pass are
  /// So many neighbours share out a second copy, from which backward passes gather (ZeRO++); 0:
  /// there is none.
  std::int64_t secondary_group = 0;
  bool quantized_weights = false;  ///< they travel as 8-bit integers (ZeRO++)
  Offload offload = Offload::kNone;
  bool offload_activations = false;  ///< what layers keep for their backward pass, to the host
  bool all_reduce_last_microbatch = false;  ///< Shard groups all-reduce once a step.

  bool operator==(const ReplicaPlan&) const = default;
};

std::string_view name_of(GradReduction reduction);
std::string_view name_of(GradBuckets buckets);
std::string_view name_of(Offload offload);
/// What differs from the defaults: ", shard_group 8, prefetch 2".
std::string to_text(const ReplicaPlan& plan);

}  // namespace stepcast
