// Finds the parts of a block that a rank class can simulate without the network's clock.
//
// A channel is private to a rank class if that class is its only participant, and takes part in all
// of its rivals, which are the channels that load one of its links. While the class has no transfer
// of a rival posted, a transfer on a private channel has its links to itself, and its time is
// known.
//
// An isolated run is a sequence of kernels and private transfers that only its first op connects to
// earlier ops, and only its last kernel to later ones. Other ranks can then affect it only by
// transfers that slow its kernels, and see only its end. So the rank may sleep until then, and time
// the run afterwards in one pass, without an event for each op. The tensor-parallel layers of a
// microbatch are such a run, unless gradients or weights cross their links meanwhile. In that case
// the ordinary steps of the script are taken (rank_walk.h).
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <vector>

#include "sim/engine/op_costs.h"
#include "sim/engine/overlap.h"

namespace stepcast {

struct RankTiming;

struct IsolatedOp {
  enum class Kind : std::uint8_t {
    kFixed,        ///< a kernel that no transfer slows, or a transfer of a local channel
    kPacedKernel,  ///< a kernel that transfers may slow
    kMeeting,      ///< a transfer that Meetings must record
  };
  double issue = 0;                                  ///< seconds after the CPU entered the segment
  double duration = 0;                               ///< seconds, if no transfer overlaps it
  std::array<std::uint32_t, 2> waits{kNone, kNone};  ///< signals of the block
  std::uint32_t signal = kNone;
  std::uint32_t ordinal = 0, transfer = 0;  ///< as in TransferStep, like `channel` and `place`
  Channel channel{};
  std::uint8_t place = 0;
  Stream stream{};
  Kind kind{};
  bool memory_bound = false;
};

struct IsolatedRun {
  /// The steps of one lane, as indices into Script::steps, that the run replaces.
  struct Replaced {
    std::uint32_t lane = 0, begin = 0, end = 0;
  };
  BlockId block = 0;
  std::uint32_t first = 0, last = 0;  ///< positions in the block, both on the compute stream
  /// Each transfer directly follows the last kernel that it depends on, and so precedes every
  /// kernel that it can slow.
  std::vector<IsolatedOp> ops = {};
  ChannelSet rivals = kNoChannels;      ///< of all its transfers
  double least_duration = 0;            ///< seconds, if no kernel is slowed or launched late
  std::vector<Replaced> replaced = {};  ///< compile() fills it, the compute stream's lane first
};

/// Returns the isolated runs by block and position, without those that would save few events.
std::vector<IsolatedRun> find_isolated_runs(const Program& program, const ProgramIndex& index,
                                            const ProgramCosts& costs, const RankTiming& timing,
                                            const Overlap& overlap);

}  // namespace stepcast
