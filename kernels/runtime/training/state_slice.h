// Locates a rank's slices of the weights and of the optimizer state in its buffers. The locations
// are derived from the ops that the rank executes, so they are valid for every parallelism plan.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "kernels/runtime/live/live_rank.h"
#include "sim/program/program.h"

namespace stepcast {

inline constexpr std::string_view kWeightItself = "weight";
/// The value of StateSlice::what for the weights that this rank's optimizer updates. The rank's
/// other weights may be one step stale until they are all-gathered.
inline constexpr std::string_view kUpdated = "updated";
/// The value of StateSlice::what for the fp32 master weights, from which the 16-bit weights are
/// rounded.
inline constexpr std::string_view kMasterCopy = "master";

struct StateSlice {
  /// The kind of state: kWeightItself, kUpdated, kMasterCopy, or an optimizer state such as
  /// "moment1".
  std::string what;
  std::uint32_t tensor = 0;  ///< index into Program::weights
  BufferId buffer = kNone;
  std::int64_t at = 0;                ///< offset in the buffer, in elements
  std::int64_t first = 0, count = 0;  ///< element range in this rank's shard of the tensor
};

/// Returns all weight and optimizer state slices of one rank.
std::vector<StateSlice> held_numbers(const Program& program, const LiveRank& rank);

/// Returns the distinct names of the per-weight optimizer states, such as "moment1", in the order
/// in which the kernels of `program` use them.
std::vector<std::string> kept_beside_weights(const Program& program);

/// Describes one state tensor of the outer optimizer in methods such as DiLoCo, where groups of
/// replicas synchronize only periodically. The tensor has one value per weight: either the weight
/// as of the last synchronization, or the outer momentum.
struct KeptBySites {
  std::string name;          ///< the state's name in StateSlice::what, such as "sites.velocity"
  bool begins_as_weights{};  ///< initial value: the weights if true, otherwise zeros
  auto operator<=>(const KeptBySites&) const = default;
};
std::vector<KeptBySites> kept_by_sites(const Program& program);

/// Returns a buffer that persists across steps but holds neither weights nor per-weight optimizer
/// state, and that a checkpoint therefore cannot store. Returns kNone if there is none.
BufferId kept_by_itself(const Program& program);

}  // namespace stepcast
