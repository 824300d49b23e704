// Finds programs whose blocks take the same time, op by op, such as the middle stages of a
// pipeline, which differ only in the order of their calls. Results that depend only on blocks are
// then computed once.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/program/job.h"

namespace stepcast {

/// Returns, for each program, the first program with equivalent blocks, which may be itself.
std::vector<std::uint32_t> first_alike(const Job& job);

}  // namespace stepcast
