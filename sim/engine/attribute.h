// After the run: one more walk over every op of a rank class, in the order of issue, now that the
// ends of all transfers are known. It tells where the compute stream spent the step, and when each
// op ran.
#pragma once

#include <vector>

#include "sim/engine/account_ops.h"
#include "sim/engine/meetings.h"
#include "sim/engine/simulate.h"

namespace stepcast {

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
  double late = 0;  ///< where steps overlap: until then the rank is busy with the one before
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
