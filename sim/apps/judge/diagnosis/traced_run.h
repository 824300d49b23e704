// The traces of the ranks of one run, with each collective matched across the ranks.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "sim/apps/interop/kineto/rank_timeline.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// One call of a collective, or one point-to-point exchange. Its members are the matching ops in
/// the traces of the participating ranks.
struct MatchedTransfer {
  struct Member {
    std::uint32_t trace = 0;  ///< index into TracedRun::traces
    std::uint32_t op = 0;
  };
  std::vector<Member> members;
  /// The shortest duration of the op on any member rank. That rank is taken to have arrived last,
  /// and the other ranks to have spent their extra time waiting for it.
  Micros shortest = 0;
  /// The part of `shortest` that is attributed to waiting for ranks without a trace. If this call
  /// of a collective is much slower than its fastest call, this is the difference; otherwise it is
  /// 0.
  Micros untraced_wait = 0;

  Micros transfer() const { return shortest - untraced_wait; }
};

struct TracedRun {
  std::vector<RankTimeline> traces;  ///< ordered by rank
  /// The collectives and point-to-point exchanges, matched across ranks. Every communication op
  /// belongs to one of them.
  std::vector<MatchedTransfer> meetings;
  /// For each trace, its communication ops in order, as pairs of the op's index and an index into
  /// `meetings`.
  std::vector<std::vector<std::pair<std::uint32_t, std::uint32_t>>> meetings_of;
  /// The number of steps per trace, as given by the user. If it is 0, the number is inferred from
  /// the traces.
  std::int64_t stated_steps = 0;
  std::vector<Note> warnings;

  /// Returns the number of training steps in a trace.
  double all_steps(const RankTimeline& trace) const;
  /// Returns the number of steps that the trace's dependency graph covers. This may be less than
  /// all_steps(), because the graph is truncated at kMaxGraphOps ops.
  double steps(const RankTimeline& trace) const { return all_steps(trace) * trace.graph_share; }
  const DeviceOp& op(const MatchedTransfer::Member& member) const {
    return traces[member.trace].ops[member.op];
  }
  const TracedCollective& collective(const MatchedTransfer& meeting) const;
  /// Returns whether all ranks that take part in `meeting` have a trace.
  bool is_complete(const MatchedTransfer& meeting) const;
};

/// Combines the per-rank traces of a run, and matches their collectives and messages. `steps` is
/// the number of steps in each trace, or 0 to infer it. A trace that records no rank gets its
/// position in `traces` as its rank. Throws Error(kInput) if two traces have the same rank or
/// different world sizes, or if only some traces have GPU kernels.
TracedRun join_traces(std::vector<RankTimeline> traces, std::int64_t steps = 0);

/// Returns a text such as "rank 3" or "ranks 0-7, 16".
std::string ranks_text(std::vector<std::int64_t> ranks);

}  // namespace stepcast
