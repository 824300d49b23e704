// Extrapolates the steady state of a step with many microbatches.
//
// All programs omit the same number of rounds from the end of their steady state. A round is the
// least number of microbatches after which every program repeats its calls, and has at least one
// microbatch for each stage, because the timing of a pipeline repeats only after one of them has
// gone there and back. The engine simulates the shortened step, and measures the last two rounds
// before the cut on every stream and CPU. Each omitted round is charged the longest time of the
// last one. If another of the measured times could change the step time by more than
// kMaxExtrapolationError, the step is not steady, and the engine simulates all of it.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <vector>

#include "sim/engine/channels.h"

namespace stepcast {

/// The largest uncertainty of an extrapolated step time, as a fraction of it. It is this
/// small because stages that still drift apart also change what they wait for.
inline constexpr double kMaxExtrapolationError = 2e-5;

/// Returns the number of ops in a whole step, summed over the programs.
std::size_t count_ops(const Job& job);

/// Where a program's calls omit rounds. The default omits none.
struct RoundCut {
  std::uint32_t position = kNone;  ///< of the first call after the omitted rounds
  std::uint32_t length = 0;        ///< the number of calls in a round
  std::uint32_t rounds = 0;        ///< the number of omitted rounds
};

struct ShortenedJob {
  std::vector<ProgramIndex> programs;  ///< indices of the calls that remain
  std::vector<RoundCut> cuts;          ///< by program
  double share = 1;                    ///< the fraction of all calls that remain
};

/// Returns `job` without most rounds of its steady state, or nothing if that saves too little.
/// `programs` and `folded` are those of the whole job.
std::optional<ShortenedJob> shorten(const Job& job, const std::vector<ProgramIndex>& programs,
                                    const FoldedChannels& folded);

/// What one rank has measured in the last two rounds before its cut, in seconds.
struct RoundTimes {
  double shortest = std::numeric_limits<double>::infinity();  ///< a round of the compute stream
  double longest = 0;                                         ///< a round of any stream or the CPU
  double last = 0;                                            ///< the same, of the last round only
  double cpu = 0;                                             ///< the last round of the CPU
  /// The CPU's launches after the cut that its lead over the GPU does not cover.
  double exposed_launches = 0;
};

/// Returns the seconds of `rounds` omitted rounds, or nothing if the measured ones differ too much.
/// `step_time` is that of the shortened step.
std::optional<double> omitted_time(std::span<const RoundTimes> ranks, double rounds,
                                   double step_time);

}  // namespace stepcast
