// Finds pipeline stages whose op sequences (blocks) differ only in the names and indices of their
// layers, such as the middle stages of a deep pipeline. If the programs are only simulated and not
// executed, such stages share one copy of their blocks.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/lowering/stage_buffers.h"

namespace stepcast {

/// Returns a key that is equal for pipeline stages whose passes take equal time and memory.
std::vector<std::uint32_t> shape_of_stage(const Step& step, const ModelGraphs& graphs,
                                          const std::vector<Chunk>& parts, std::uint32_t stage);

}  // namespace stepcast
