// The table of ZeRO and FSDP stages: which training state is sharded across data-parallel ranks.
// Other code queries how state is held, never the stage number.
#pragma once

#include <cstdint>
#include <string_view>

namespace stepcast {

enum class Held : std::uint8_t {
  kWhole,    ///< replicated on every rank
  kPartial,  ///< allocated in full on every rank, but only its own shard is ever complete
  kSplit,    ///< sharded: each rank holds only its shard
};

/// A ZeRO stage: whether it shards parameters, gradients and optimizer state (Rajbhandari et al.
/// 2020, figure 1).
struct Sharding {
  std::int64_t zero_stage = 0;  ///< matches Plan::zero_stage
  Held parameters{}, gradients{}, optimizer{};
  std::string_view description;
};

/// Returns which training state the given ZeRO stage shards. Throws Error(kUnsupported), listing
/// the valid stages, for any other number.
const Sharding& find_sharding(std::int64_t zero_stage);

}  // namespace stepcast
