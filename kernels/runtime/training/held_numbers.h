// Where the numbers of a model lie on a rank: of each weight tensor the elements that it keeps, and
// what its optimizer keeps beside them. Read off the program, so that it holds for every plan.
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
/// Weights that this rank's optimizer updates: others may be those of the step before, until they
/// are gathered.
inline constexpr std::string_view kUpdated = "updated";
/// The fp32 numbers that 16-bit weights are rounded from.
inline constexpr std::string_view kMasterCopy = "master";

struct HeldNumbers {
  std::string what;          ///< one of these names, or the optimizer's: "moment1"
  std::uint32_t tensor = 0;  ///< of Program::weights
  BufferId buffer = kNone;
  std::int64_t at = 0;                ///< element of the buffer
  std::int64_t first = 0, count = 0;  ///< elements of this rank's shard of the tensor
};

/// Of one rank.
std::vector<HeldNumbers> held_numbers(const Program& program, const LiveRank& rank);

/// What optimizers of the program keep beside weights, each once, in the order of its kernels.
std::vector<std::string> kept_beside_weights(const Program& program);

/// Numbers that sites keep for each weight from one exchange to the next: what they had in common
/// at the last one, and how fast that moves.
struct KeptBySites {
  std::string name;          ///< in HeldNumbers: "sites.velocity"
  bool begins_as_weights{};  ///< where nothing is known of them yet; else as zeros
  auto operator<=>(const KeptBySites&) const = default;
};
std::vector<KeptBySites> kept_by_sites(const Program& program);

/// A buffer whose numbers steps hand on, and that belongs to no weight; kNone: there is none.
BufferId kept_by_itself(const Program& program);

}  // namespace stepcast
