// After the run: one more walk over every op of a rank class, in the order of issue, now that the
// ends of all transfers are known. It tells where the compute stream spent the step, and when each
// op ran.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/engine/compile.h"
#include "sim/engine/meetings.h"
#include "sim/engine/simulate.h"
#include "sim/engine/steady_state.h"

namespace stepcast {

// Prepares the ops of a rank's program for attributing step time to its causes: ops that take no
// time and impose no order are dropped, and everything known before the simulation is precomputed.
// The result is shared by all microbatches, and by all ranks with the same program and timing.

/// A sequence of ops that can be accounted for as one unit. It consists of consecutive kernels on
/// the compute stream, and of transfers on one other stream that only these kernels start and wait
/// for, as in tensor-parallel layers. Its timing is the same in every execution, provided that the
/// CPU's launches are far enough ahead and the other stream is free. The op after a stretch is
/// always a kernel.
struct KernelStretch {
  std::uint32_t num_ops = 0;  ///< the number of ops in the stretch, or 0 if there is no stretch
  Stream stream = Stream::kCompute;  ///< the stream of the transfers, if there are any
  Channel last_channel{};            ///< the channel of the last transfer
  /// The head start, in seconds, that the CPU needs at the beginning of this op sequence so that
  /// the GPU never waits for a launch within it.
  double lead = 0;
  /// `issue` is the CPU time needed to launch all ops of this sequence, and `duration` is the time
  /// that they take on the compute stream. Both are in seconds.
  double issue = 0, duration = 0;
  /// The start and end of the last transfer in this op sequence, in seconds after the sequence
  /// starts.
  double last_begin = 0, last_end = 0;
};

struct AccountOp {
  enum class Kind : std::uint8_t {
    kIssue,        ///< occupies or blocks the CPU
    kOrder,        ///< takes no time; only waits for or signals events
    kKernel,       ///< a kernel with a fixed duration, which no transfer slows down
    kPacedKernel,  ///< a kernel that transfers may slow down
    kHostCopy,
    kOwnTransfer,  ///< a transfer among equivalent ranks, which are simulated as one
    kMeeting,      ///< a transfer that synchronizes with ranks that are simulated separately
  };
  double issue = 0;  ///< CPU seconds to launch the op
  /// The op's duration in seconds, if it is a kernel, a host copy, or a transfer among ranks that
  /// are simulated as one (kOwnTransfer).
  double duration = 0;
  /// The relative standard deviation of the kernel's predicted time, or 0 if its time was measured.
  double unmeasured_sigma = 0;
  std::uint32_t position = 0;  ///< index of the op in its program block
  std::uint32_t first_wait = 0, num_waits = 0;
  std::uint32_t signal = kNone;  ///< index among the block's event signals, or kNone
  /// For a transfer that synchronizes with separately simulated ranks (kMeeting), its index among
  /// such ops in the same program block.
  std::uint32_t ordinal = 0;
  /// The index of `channel` in the list of channels that the op's block uses (BlockIndex::place).
  std::uint8_t place = 0;
  Kind kind{};
  Stream stream{};
  Channel channel{};
  KernelKind kernel{};
  bool host_waits = false;  ///< the CPU waits for `stream` after this op
  /// Whether this is a compute-stream kernel that neither waits for nor signals an event, and is
  /// followed by another compute-stream kernel. Time attribution has a fast path for such ops.
  bool is_plain = false;
  /// For a transfer inside a KernelStretch, its exposed time: the seconds for which the stretch's
  /// kernels wait for it.
  double exposed = 0;
  /// The longest op sequence that starts with this op and can be accounted for as one unit.
  KernelStretch stretch = {};

  bool is_kernel() const { return kind == Kind::kKernel || kind == Kind::kPacedKernel; }
};

/// Returns the ops of `program` prepared for time attribution, one list per block (op sequence).
std::vector<std::vector<AccountOp>> account_ops(const Program& program, const ProgramIndex& index,
                                                const ProgramCosts& costs, const RankTiming& timing,
                                                const Overlap& overlap);

/// What the walk needs to know of a rank class.
struct WalkedRank {
  std::uint32_t rank_class = 0;
  const Program& program;
  const ProgramIndex& index;
  const std::vector<std::vector<AccountOp>>& ops;  ///< by block
  const FoldedChannels& channels;
  const Meetings& meetings;
  double start = 0;  ///< when the CPU begins; until then the compute stream waits for the host
  const std::vector<double>& kernel_ends;  ///< of the paced kernels, in order
  double late = 0;    ///< where steps overlap: until then the rank is busy with the one before
  RoundCut cut = {};  ///< The rounds that `index` omits are charged like the last one before them.
};

struct RankAccount {
  TimeByCause time;  ///< adds up to the step time
  std::vector<Seconds> compute_by_kind;
  Seconds work;  ///< see RankReport, as are the next two
  Seconds unmeasured_sigma;
  Seconds cpu_work;
  std::vector<Span> spans;  ///< of Span::rank 0, by begin; empty unless asked for
};

/// Idle time of the compute stream is charged to what ended last before its next op could start:
/// the op whose event it awaited, by the report line of its channel, or the CPU. Where the awaited
/// op itself had to wait, for the CPU or for an op of another kind, that part is theirs; where the
/// CPU was waiting for a stream, that part is the stream's. Waiting for kernels of other streams
/// counts as their compute time.
RankAccount attribute(const WalkedRank& rank, double step_time);
/// Returns the same up to rounding, and the spans. It is several times slower.
RankAccount attribute_op_by_op(const WalkedRank& rank, double step_time);

}  // namespace stepcast
