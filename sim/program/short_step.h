// Shortens a step by dropping most of its steady state, which speeds up the analyses of op ordering
// and buffer lifetimes.
//
// Between warm-up and cool-down, a schedule repeats the same period of calls with increasing
// microbatch numbers. The short step omits most of these periods and renumbers the later
// microbatches. Any error or missing ordering in the full step also appears in the short step, for
// four reasons:
//
// 1. Whether op A ends before op B begins depends only on the calls from A to B, because streams,
// events and host waits all refer to earlier ops.
//
// 2. Every microbatch has a counterpart in the short step with the same calls, interleaved with the
// same other calls. Per-microbatch buffers and events therefore have the same history.
//
// 3. A buffer or event that lives for the whole step is in the same state after every period except
// the first.
//
// 4. A dependency chain across the shortened steady state also exists across the full steady state,
// because stream order links an op to its later repetitions.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/program/program.h"

namespace stepcast {

struct ShortStep {
  std::vector<Call> calls;
  std::uint32_t num_microbatches = 0;  ///< 1 + the highest microbatch of `calls`
  /// One flag per block (op sequence) of the program: whether the step executes that block.
  std::vector<std::uint8_t> is_called;
};

/// Returns the calls of `program` with most repetitions of the steady state omitted, or all calls
/// if there is no long steady state. The blocks and microbatches of the calls must be in range.
ShortStep short_step(const Program& program);

}  // namespace stepcast
