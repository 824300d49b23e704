// Which stages of a pipeline have the same blocks, but for the names and numbers of their layers:
// those in the middle of a deep one. Where programs are only timed, their blocks are written once.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/lowering/stage_buffers.h"

namespace stepcast {

/// Numbers that are equal for stages whose blocks take the same time and memory.
std::vector<std::uint32_t> shape_of_stage(const Step& step, const ModelGraphs& graphs,
                                          const std::vector<Chunk>& parts, std::uint32_t stage);

}  // namespace stepcast
