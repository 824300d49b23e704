// Formats the assignment of layers to pipeline stages as a Megatron-LM pipeline layout string.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/plan/stage_plan.h"

namespace stepcast {

/// Formats `stages` as a Megatron-LM pipeline layout such as "Et*3|(t*2|)*29L", with `mtp_layers`
/// multi-token prediction layers before the loss. Parentheses are never nested, because Megatron-LM
/// could not parse that.
std::string layout_text(const std::vector<PartLayers>& stages, std::int64_t mtp_layers = 0);

}  // namespace stepcast
