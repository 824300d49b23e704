// Locates a rank's slices of the weights and of the optimizer state. The locations are derived from
// the program, so they are valid for every plan.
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
/// Weights that this rank's optimizer updates. Other weights may be one step stale until they are
/// all-gathered.
inline constexpr std::string_view kUpdated = "updated";
/// The fp32 master weights from which 16-bit weights are rounded.
inline constexpr std::string_view kMasterCopy = "master";

struct StateSlice {
  std::string what;          ///< one of these names, or the optimizer's: "moment1"
  std::uint32_t tensor = 0;  ///< index into Program::weights
  BufferId buffer = kNone;
  std::int64_t at = 0;                ///< offset in the buffer, in elements
  std::int64_t first = 0, count = 0;  ///< elements of this rank's shard of the tensor
};

/// Returns all weight and optimizer state slices of one rank.
std::vector<StateSlice> held_numbers(const Program& program, const LiveRank& rank);

/// Returns the distinct names of the program's optimizer states, in kernel order.
std::vector<std::string> kept_beside_weights(const Program& program);

/// Per-weight state that sites keep between exchanges: their common weights at the last exchange,
/// and the outer velocity.
struct KeptBySites {
  std::string name;          ///< in StateSlice: "sites.velocity"
  bool begins_as_weights{};  ///< initial value: the weights if true, otherwise zeros
  auto operator<=>(const KeptBySites&) const = default;
};
std::vector<KeptBySites> kept_by_sites(const Program& program);

/// Returns a buffer that persists across steps but belongs to no weight, or kNone.
BufferId kept_by_itself(const Program& program);

}  // namespace stepcast
