#include "sim/apps/judge/diagnosis/what_if.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

namespace stepcast {
namespace {

constexpr Micros kUnknownShift = std::numeric_limits<Micros>::quiet_NaN();
constexpr Micros kLongestUsualDelay = 100;
constexpr Micros kLongAgo = -std::numeric_limits<Micros>::infinity();

/// Computes how far the latest of several events moves in the simulation: the maximum of their
/// shifted timestamps minus the maximum of their traced timestamps.
class LatestMoment {
 public:
  void add(Micros traced, Micros shift) {
    traced_ = std::max(traced_, traced);
    moved_ = std::max(moved_, traced + shift);
  }
  Micros shift() const { return moved_ - traced_; }

 private:
  Micros traced_ = kLongAgo, moved_ = kLongAgo;
};

/// The progress of one rank while its trace is replayed with a hypothetical speedup. A shift is a
/// simulated time minus the traced time, so a negative shift means earlier.
struct RankState {
  std::vector<Micros> end_shift;  ///< each op's simulated minus traced end time
  Micros host_time = 0, host_shift = 0;
  /// The rank's position in its trace. `op` indexes its next GPU op, `wait` its next CPU-GPU
  /// synchronization, `span` its next CPU interval, and `meeting` its next communication op that
  /// was matched with other ranks.
  std::uint32_t op = 0;
  std::size_t wait = 0, span = 0, meeting = 0;
  /// The index of the communication op that must end before the rank can continue.
  std::uint32_t blocked_by = kNoIndex;
};

struct MeetingState {
  /// The simulated minus the traced time at which the last rank reaches the collective.
  Micros shift = kLongAgo;
  std::size_t arrived = 0;
  bool has_ended = false;
};

class WhatIf {
 public:
  WhatIf(const TracedRun& run, const Remedy& remedy)
      : run_(run), remedy_(remedy), ranks_(run.traces.size()), meetings_(run.meetings.size()) {
    for (std::size_t t = 0; t < ranks_.size(); ++t)
      ranks_[t].end_shift.reserve(trace(t).ops.size());
  }

  Micros saving() {
    while (!run_ranks()) continue;
    LatestMoment step_end;
    for (std::size_t t = 0; t < ranks_.size(); ++t) {
      const double steps = run_.steps(trace(t));
      step_end.add((trace(t).end - trace(t).begin) / steps, last_shift(t) / steps);
    }
    return -step_end.shift();
  }

 private:
  const RankTimeline& trace(std::size_t t) const { return run_.traces[t]; }
  /// Converts `time` to an offset from the start of trace `t`. Absolute timestamps are so large
  /// that small shifts would be lost to rounding.
  Micros local(std::size_t t, Micros time) const { return time - trace(t).host_begin; }

  /// Advances every rank until it blocks, and returns whether all ranks have finished. If no rank
  /// makes progress, the collectives of different traces were matched incorrectly. To break this
  /// deadlock, one collective is completed without the ranks that have not reached it.
  bool run_ranks() {
    const std::size_t before = progress_;
    std::size_t blocked = ranks_.size();
    for (std::size_t t = 0; t < ranks_.size(); ++t)
      if (!run_rank(t)) blocked = t;
    if (blocked == ranks_.size()) return true;
    if (progress_ == before)
      end_meeting(std::ranges::lower_bound(run_.meetings_of[blocked],
                                           std::pair(ranks_[blocked].blocked_by, 0U))
                      ->second);
    return false;
  }

  bool run_rank(std::size_t t) {
    RankState& rank = ranks_[t];
    const std::vector<DeviceWait>& waits = trace(t).waits;
    while (true) {
      for (; rank.wait < waits.size() && waits[rank.wait].next_op == rank.op; ++rank.wait) {
        if (!has_ended(rank, waits[rank.wait].awaited)) return false;
        wait_for_device(t, waits[rank.wait]);
      }
      if (rank.op == trace(t).ops.size()) return true;
      const DeviceOp& op = trace(t).ops[rank.op];
      for (const std::uint32_t before : op.after)
        if (!runs_on_host(t, op) && !has_ended(rank, before)) return false;
      run_op(t, op);
      ++rank.op;
      ++progress_;
    }
  }

  static bool has_ended(RankState& rank, std::uint32_t op) {
    rank.blocked_by = op;
    return op == kNoIndex || !std::isnan(rank.end_shift[op]);
  }

  bool runs_on_host(std::size_t t, const DeviceOp& op) const {
    return trace(t).on_cpu && !op.communicates();
  }

  /// Advances the CPU of trace `t` to the traced time `until`. If the hypothetical speedup
  /// `remedy_` removes CPU work in this interval, subtracts that time from `host_shift`.
  void advance_host(std::size_t t, Micros until) {
    RankState& rank = ranks_[t];
    const std::vector<HostSpan>& spans = trace(t).spans;
    for (; remedy_.host && rank.span < spans.size() && spans[rank.span].begin < until;
         ++rank.span) {
      const HostSpan& span = spans[rank.span];
      const Micros from = std::max(local(t, span.begin), rank.host_time);
      const Micros to = local(t, std::min(span.end, until));
      if (to > from) rank.host_shift -= (to - from) * remedy_.host(t, span);
      if (span.end > until) break;
    }
    rank.host_time = std::max(rank.host_time, local(t, until));
  }

  void wait_for_device(std::size_t t, const DeviceWait& wait) {
    RankState& rank = ranks_[t];
    advance_host(t, wait.begin);
    if (remedy_.removes_synchronization && wait.name != kNoIndex) {
      rank.host_shift -= wait.end - wait.begin;
    } else if (wait.awaited != kNoIndex) {
      LatestMoment ready;
      ready.add(local(t, wait.begin), rank.host_shift);
      ready.add(local(t, trace(t).ops[wait.awaited].end), rank.end_shift[wait.awaited]);
      rank.host_shift = ready.shift();
    }
    rank.host_time = local(t, wait.end);
  }

  void run_op(std::size_t t, const DeviceOp& op) {
    RankState& rank = ranks_[t];
    advance_host(t, op.launch);
    const Micros saved =
        op.computes() && remedy_.kernel ? op.duration() * remedy_.kernel(t, op) : 0;
    if (runs_on_host(t, op)) {
      advance_host(t, op.end);
      rank.host_shift -= saved;
      return rank.end_shift.push_back(rank.host_shift);
    }
    LatestMoment start;
    start.add(local(t, trace(t).begin), 0);
    if (!op.only_queued) start.add(local(t, op.launch) + kLaunchDelay, rank.host_shift);
    for (const std::uint32_t before : op.after)
      if (before != kNoIndex)
        start.add(local(t, trace(t).ops[before].end) + kKernelDelay, rank.end_shift[before]);
    const Micros delay = remedy_.removes_unexplained_delays ? unexplained_delay(trace(t), op) : 0;
    rank.end_shift.push_back(start.shift() - delay - saved);
    if (op.communicates()) arrive(rank, op, run_.meetings_of[t][rank.meeting++].second);
  }

  void arrive(RankState& rank, const DeviceOp& op, std::uint32_t index) {
    MeetingState& state = meetings_[index];
    if (state.has_ended) return;
    const MatchedTransfer& meeting = run_.meetings[index];
    const Micros waited = op.duration() - meeting.shortest;
    state.shift =
        std::max(state.shift, std::exchange(rank.end_shift.back(), kUnknownShift) - waited);
    if (++state.arrived == meeting.members.size()) end_meeting(index);
  }

  void end_meeting(std::uint32_t index) {
    MeetingState& state = meetings_[index];
    state.has_ended = true;
    const bool is_whole = state.arrived == run_.meetings[index].members.size();
    const Micros shift = state.shift - (remedy_.transfer ? remedy_.transfer(index) : 0);
    for (const MatchedTransfer::Member& member : run_.meetings[index].members)
      if (std::vector<Micros>& shifts = ranks_[member.trace].end_shift; member.op < shifts.size())
        shifts[member.op] = is_whole ? shift : ranks_[member.trace].host_shift;
    ++progress_;
  }

  Micros last_shift(std::size_t t) {
    advance_host(t, trace(t).host_end);
    LatestMoment end;
    end.add(local(t, trace(t).host_end), ranks_[t].host_shift);
    auto shift = ranks_[t].end_shift.begin();
    for (const DeviceOp& op : trace(t).ops) end.add(local(t, op.end), *shift++);
    return end.shift();
  }

  const TracedRun& run_;
  const Remedy& remedy_;
  std::vector<RankState> ranks_;
  std::vector<MeetingState> meetings_;
  std::size_t progress_ = 0;
};

}  // namespace

Micros unexplained_delay(const RankTimeline& trace, const DeviceOp& op) {
  Micros ready = std::max(trace.begin, op.launch);
  for (const std::uint32_t before : op.after)
    if (before != kNoIndex) ready = std::max(ready, trace.ops[before].end);
  return !trace.on_cpu && op.begin - ready > kLongestUsualDelay ? op.begin - ready : 0;
}

Seconds time_saved(const TracedRun& run, const Remedy& remedy) {
  return from_micros(std::max(WhatIf(run, remedy).saving(), 0.0));
}

}  // namespace stepcast
