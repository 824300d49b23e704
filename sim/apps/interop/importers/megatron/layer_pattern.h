// Reads Megatron-LM's per-layer patterns, which are Python expressions such as "([1]*3+[0])*8".
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

inline constexpr std::int64_t kMaxListedLayers = 100'000;

/// Returns one element per layer, which is true for a 1, or nothing if the flag `name` is absent or
/// no list. Records a problem and returns an empty list unless it has `num_layers` zeros and ones.
std::optional<std::vector<bool>> read_layer_pattern(FlagList& flags, const char* name,
                                                    std::int64_t num_layers);

}  // namespace stepcast
