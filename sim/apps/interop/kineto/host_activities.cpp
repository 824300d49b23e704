#include "sim/apps/interop/kineto/host_activities.h"

#include <algorithm>

namespace stepcast {
namespace {

/// A pause between kernel launches counts as a CPU stall if it is longer than kShortestStall, and
/// also longer than kStallFactor times the typical pause.
constexpr Micros kShortestStall = 1000;
constexpr double kStallFactor = 10;
/// A threshold for classifying GPU idle time as launch-bound. A synchronization empties the GPU's
/// queue, so even an efficient program makes the GPU wait for the next few launches. Those waits
/// may be blamed on the synchronization. If the GPU waits for this many launches in a row, the
/// waits always count as launch-bound.
constexpr std::uint32_t kLaunchesToRefill = 16;
/// In a CPU-only trace, this many consecutive tiny operators count as launch-bound, because their
/// time goes to Python and the dispatcher. An operator is tiny if it is shorter than kTinyOperator
/// or than the gap before it.
constexpr std::uint32_t kTinyOperatorsInRun = 64;
constexpr Micros kTinyOperator = 50;
constexpr std::size_t kDeepestCallStack = 512;

Micros stall_threshold(const std::deque<DeviceOp>& ops) {
  std::vector<float> pauses;
  for (std::size_t i = 1; i < ops.size(); ++i)
    if (ops[i].launch > ops[i - 1].launch)
      pauses.push_back(static_cast<float>(ops[i].launch - ops[i - 1].launch));
  // With so few launches, the typical pause cannot be estimated.
  if (pauses.size() < kLaunchesToRefill) return kShortestStall;
  const auto quartile = pauses.begin() + std::ssize(pauses) / 4;
  std::ranges::nth_element(pauses, quartile);
  return std::clamp(kStallFactor * *quartile, kShortestStall, kStallFactor * kShortestStall);
}

class HostClassifier {
 public:
  HostClassifier(RankTimeline& timeline, const HostCalls& calls)
      : timeline_(timeline),
        calls_(calls),
        stall_(stall_threshold(timeline.ops)),
        now_(timeline.host_begin),
        busy_until_(timeline.begin) {}

  void run() {
    auto wait = timeline_.waits.begin();
    const auto advance = [&](std::uint32_t next_op, Micros until) {
      for (; wait != timeline_.waits.end() && wait->next_op == next_op; ++wait) add_wait(*wait);
      work_until(until);
    };
    std::uint32_t index = 0;
    for (; index < timeline_.ops.size(); ++index) {
      advance(index, timeline_.ops[index].launch);
      timeline_.on_cpu ? add_cpu_op(index) : add_gpu_op(index);
      pending_before_op_ = pending_.size();
    }
    advance(index, timeline_.host_end);
    end_run(index, index);
    std::ranges::stable_sort(timeline_.spans, {}, &HostSpan::begin);
  }

 private:
  void add_wait(const DeviceWait& wait) {
    work_until(wait.begin);
    now_ = std::max(now_, wait.end);
    if (wait.name == kNoIndex || wait.awaited == kNoIndex) return;
    if (const Micros blocked = timeline_.ops[wait.awaited].end - wait.begin;
        blocked > kLaunchDelay) {
      end_run(wait.next_op, wait.next_op);
      blocked_ += blocked;
      follows_wait_ = true;
    }
  }

  /// Classifies the CPU time from `now_` to `until` as data loading, a stall or launch overhead,
  /// and advances `now_`. The interval must contain no launch and no wait for the device.
  void work_until(Micros until) {
    const std::vector<HostSpan>& loading = calls_.data_loading;
    while (now_ < until) {
      while (loading_ < loading.size() && loading[loading_].end <= now_) ++loading_;
      const HostSpan* next = loading_ < loading.size() ? &loading[loading_] : nullptr;
      const bool loads = next != nullptr && next->begin <= now_;
      const Micros end = next == nullptr ? until : std::min(until, loads ? next->end : next->begin);
      if (loads) {
        timeline_.spans.push_back({now_, end, HostActivity::kDataLoading, next->name});
      } else if (end - now_ > stall_) {
        timeline_.spans.push_back({now_, end, HostActivity::kStall, innermost_event(now_, end)});
      } else {
        timeline_.launching += end - now_;
        pending_.push_back({now_, end, HostActivity::kLaunchBound});
      }
      now_ = end;
    }
  }

  /// Returns the name index of the shortest CPU event that covers more than half of the stall from
  /// `begin` to `end`, or kNoIndex.
  std::uint32_t innermost_event(Micros begin, Micros end) {
    const std::vector<HostSpan>& events = calls_.long_events;
    std::erase_if(open_, [&](const HostSpan& event) { return event.end <= begin; });
    for (; event_ < events.size() && events[event_].begin < end; ++event_)
      if (events[event_].end > begin && open_.size() < kDeepestCallStack)
        open_.push_back(events[event_]);
    const HostSpan* best = nullptr;
    for (const HostSpan& event : open_)
      if (std::min(event.end, end) - std::max(event.begin, begin) > (end - begin) / 2 &&
          (best == nullptr || event.end - event.begin <= best->end - best->begin))
        best = &event;
    return best != nullptr ? best->name : kNoIndex;
  }

  void add_gpu_op(std::uint32_t index) {
    const DeviceOp& op = timeline_.ops[index];
    const bool starved = op.launch + kLaunchDelay > busy_until_;
    if (!op.communicates()) busy_until_ = std::max(busy_until_, op.end);
    if (!starved) end_run(index, index + 1);
  }

  void add_cpu_op(std::uint32_t index) {
    const DeviceOp& op = timeline_.ops[index];
    if (op.communicates() || op.end <= now_) return;
    if (op.duration() < kTinyOperator)
      pending_.push_back({now_, op.end, HostActivity::kLaunchBound});
    else if (op.duration() > op.begin - busy_until_)
      end_run(index, index + 1);
    busy_until_ = now_ = op.end;
  }

  /// Returns whether `length` consecutive ops count as launch-bound, given that the device waited
  /// for the launch of each. A short sequence after a synchronization is blamed on that
  /// synchronization instead, if the CPU was blocked long enough to have launched those ops.
  bool is_launch_bound(std::uint32_t length) {
    if (timeline_.on_cpu) return length >= kTinyOperatorsInRun;
    Micros time = 0;
    for (std::size_t i = 0; i < pending_before_op_; ++i)
      time += pending_[i].end - pending_[i].begin;
    if (!follows_wait_ || length >= kLaunchesToRefill || time > blocked_) return true;
    blocked_ -= time;
    return false;
  }

  void append_span(const HostSpan& span) {
    std::vector<HostSpan>& spans = timeline_.spans;
    if (!spans.empty() && spans.back().activity == span.activity && spans.back().end == span.begin)
      spans.back().end = span.end;
    else
      spans.push_back(span);
  }

  /// Ends the current sequence of ops, [run_begin_, index), in which the device waited for every
  /// launch. Marks these ops as launch-bound if is_launch_bound() accepts the sequence. The next
  /// sequence begins at the op `next`.
  void end_run(std::uint32_t index, std::uint32_t next) {
    const bool is_bound = is_launch_bound(index - run_begin_);
    for (std::uint32_t i = run_begin_; is_bound && i < index; ++i)
      timeline_.ops[i].launch_bound = true;
    for (std::size_t i = 0; i < pending_.size(); ++i) {
      const bool is_in_run = i < pending_before_op_;
      if (!is_in_run) pending_[i].activity = HostActivity::kLaunchingAhead;
      if (is_in_run ? is_bound : !timeline_.on_cpu) append_span(pending_[i]);
    }
    pending_.clear();
    pending_before_op_ = 0;
    follows_wait_ = false;
    run_begin_ = next;
  }

  RankTimeline& timeline_;
  const HostCalls& calls_;
  const Micros stall_;
  Micros now_;
  Micros busy_until_;  ///< the time at which all compute kernels launched so far have finished
  /// The time that the CPU spent blocked in synchronizations, during which it could have launched
  /// kernels. When is_launch_bound() blames a launch delay on a synchronization, it deducts that
  /// delay from this total.
  Micros blocked_ = 0;
  bool follows_wait_ = false;
  std::uint32_t run_begin_ = 0;
  /// The CPU time spans of the current sequence of ops. They are classified, as launch-bound or
  /// not, when the sequence ends.
  std::deque<HostSpan> pending_;
  /// The number of entries of `pending_` that precede the latest op's launch.
  std::size_t pending_before_op_ = 0;
  std::size_t loading_ = 0, event_ = 0;
  std::vector<HostSpan> open_;
};

}  // namespace

void classify_host_time(RankTimeline& timeline, const HostCalls& calls) {
  HostClassifier(timeline, calls).run();
}

}  // namespace stepcast
