// Which of the ranks that train the same weights keeps what of them: ZeRO, FSDP and their kin as a
// table. No code asks for a stage number; it asks how something is held.
#pragma once

#include <cstdint>
#include <string_view>

namespace stepcast {

enum class Held : std::uint8_t {
  kWhole,    ///< by every rank
  kPartial,  ///< by every rank, but only its own part is ever complete
  kSplit,    ///< each rank has its part
};

/// A row of the table (Rajbhandari et al. 2020, figure 1).
struct Sharding {
  std::int64_t zero_stage = 0;  ///< what Plan::zero_stage says
  Held parameters{}, gradients{}, optimizer{};
  std::string_view description;
};

/// Throws Error(kUnsupported) with the stages that exist.
const Sharding& find_sharding(std::int64_t zero_stage);

}  // namespace stepcast
