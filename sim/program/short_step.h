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
#include <optional>
#include <vector>

#include "sim/program/program.h"

namespace stepcast {

/// The calls [begin, end) of a program, in which a period of `length` calls repeats with microbatch
/// numbers that are higher by `advance` each time.
struct SteadyState {
  std::size_t begin = 0, end = 0, length = 0, advance = 0;
  std::size_t spare = 0;  ///< the number of periods that short_step() omits
};

/// Returns the steady state around the middle of the step, if it outlasts every microbatch.
std::optional<SteadyState> find_steady_state(const Program& program);

/// Returns the calls of `program` without the last `count` periods of its steady state, or nothing
/// if the later microbatches cannot be renumbered.
std::optional<std::vector<Call>> without_periods(const Program& program, const SteadyState& steady,
                                                 std::size_t count);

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
