// The traces of the ranks of one run, with each collective matched across the ranks.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "sim/base/note.h"
#include "sim/interop/kineto/rank_timeline.h"

namespace stepcast {

/// One collective, or one exchange of messages, on all traced ranks that take part.
struct MatchedTransfer {
  struct Member {
    std::uint32_t trace = 0;  ///< index into TracedRun::traces
    std::uint32_t op = 0;
  };
  std::vector<Member> members;
  /// The shortest duration on any member rank. The other ranks spend their extra time waiting for
  /// that rank to arrive.
  Micros shortest = 0;
  /// The part of `shortest` that is attributed to waiting for untraced ranks, because the same
  /// collective is much faster at other times.
  Micros untraced_wait = 0;

  Micros transfer() const { return shortest - untraced_wait; }
};

struct TracedRun {
  std::vector<RankTimeline> traces;       ///< ordered by rank
  std::vector<MatchedTransfer> meetings;  ///< Every communication op belongs to one of these.
  /// For each trace, its communication ops in order, as pairs of the op's index and an index into
  /// `meetings`.
  std::vector<std::vector<std::pair<std::uint32_t, std::uint32_t>>> meetings_of;
  /// The steps per trace as the user states them; 0: inferred from the traces.
  std::int64_t stated_steps = 0;
  std::vector<Note> warnings;

  /// Returns the number of training steps in a trace.
  double all_steps(const RankTimeline& trace) const;
  /// Returns the number of steps that the trace's dependency graph covers, whose size is limited.
  double steps(const RankTimeline& trace) const { return all_steps(trace) * trace.graph_share; }
  const DeviceOp& op(const MatchedTransfer::Member& member) const {
    return traces[member.trace].ops[member.op];
  }
  const TracedCollective& collective(const MatchedTransfer& meeting) const;
  /// Returns whether all ranks that take part in `meeting` have a trace.
  bool is_complete(const MatchedTransfer& meeting) const;
};

/// Joins the traces of a run. `steps`, unless it is 0, is the number of steps in each. Traces that
/// state no rank are numbered in the given order. Throws Error(kInput) if two have the same rank,
/// or differ in world size or in whether they have GPU kernels.
TracedRun join_traces(std::vector<RankTimeline> traces, std::int64_t steps = 0);

/// Returns a text such as "rank 3" or "ranks 0-7, 16".
std::string ranks_text(std::vector<std::int64_t> ranks);

}  // namespace stepcast
