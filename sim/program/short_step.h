// Shortens the steady state of a step, for analyses of order and of buffer lifetimes.
//
// Between warm-up and cool-down, a schedule repeats one period of calls with ever higher
// microbatches. The short step omits most of these periods, and renumbers the microbatches after
// the cut. Whatever is wrong or unordered in the whole step is so in the short one:
//  - Whether one op ends before another begins depends only on the calls from the first to the
//    second, because streams, events and host waits all refer to earlier ops.
//  - For every microbatch, the short step has one with the same calls, and the same other calls
//    between them. So its buffers and events have the same history.
//  - A buffer or event of the whole step is in the same state after every period but the first.
//  - A chain of waits across the short steady state also crosses the long one: it follows a stream
//    from an op to a later repetition of that op.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/program/program.h"

namespace stepcast {

struct ShortStep {
  std::vector<Call> calls;
  std::uint32_t num_microbatches = 0;   ///< 1 + the highest microbatch of `calls`
  std::vector<std::uint8_t> is_called;  ///< whether the step calls each block
};

/// Returns the calls of `program` with most repetitions of the steady state omitted, or all calls
/// if there is no long steady state. The blocks and microbatches of the calls must be in range.
ShortStep short_step(const Program& program);

}  // namespace stepcast
