#include "sim/apps/interop/kineto/dependencies.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <optional>
#include <span>

namespace stepcast {
namespace {

/// The tolerance for timestamp errors. An op counts as finished at time t if its recorded end is at
/// most this much later than t.
constexpr Micros kClockTolerance = 2;
/// The number of most recently used streams that are searched for dependencies. A limit is needed
/// because CUDA graphs use hundreds of streams.
constexpr std::size_t kStreamsSearched = 16;
/// The shortest gap in CPU activity that may be interpreted as a wait for the GPU that the trace
/// omits. The higher threshold applies if the trace has cudaStreamWaitEvent calls. Such a trace has
/// not been filtered, so it rarely omits a wait.
constexpr Micros kShortestInferredWait = 20, kShortestWaitIfUnfiltered = 1000;
/// The maximum delay between the end of a device op and the wake-up of a CPU thread that waits for
/// it.
constexpr Micros kLatestWakeUp = 200;

class DependencyFinder {
 public:
  DependencyFinder(RankTimeline& timeline, const HostCalls& calls)
      : timeline_(timeline), ops_(timeline.ops), calls_(calls), host_(timeline.host_begin) {}

  void run(const std::vector<DeviceWait>& blocked) {
    auto wait = blocked.begin();
    const auto advance = [&](Micros until) {
      for (; wait != blocked.end() && wait->begin < until; ++wait) add_wait(*wait, until);
      infer_wait(until);
      host_ = std::max(host_, until);
    };
    for (; next_ < ops_.size(); ++next_) {
      DeviceOp& op = ops_[next_];
      advance(op.launch);
      add_op(op);
      if (timeline_.on_cpu && !op.communicates()) host_ = std::max(host_, op.end);
    }
    advance(timeline_.host_end);
  }

 private:
  using Stream = std::vector<std::uint32_t>;

  /// Returns the last op of `stream` that has ended at `time`.
  std::uint32_t last_ended(std::span<const std::uint32_t> stream, Micros time) const {
    const auto later = std::ranges::partition_point(
        stream, [&](std::uint32_t op) { return ops_[op].end <= time + kClockTolerance; });
    return later == stream.begin() ? kNoIndex : *std::prev(later);
  }

  void keep_later(std::uint32_t& kept, std::uint32_t op) const {
    if (op != kNoIndex && (kept == kNoIndex || ops_[op].end > ops_[kept].end)) kept = op;
  }

  void add_wait(DeviceWait wait, Micros next_launch) {
    wait.begin = std::max(wait.begin, host_);
    wait.end = std::min(wait.end, next_launch);
    if (wait.end <= wait.begin) return;
    infer_wait(wait.begin);
    for (const Stream* stream : recent_) keep_later(wait.awaited, last_ended(*stream, wait.end));
    // If a call such as cudaFree outlasts the GPU's work, the excess is CPU time rather than
    // waiting.
    if (wait.awaited != kNoIndex)
      wait.end = std::min(wait.end, std::max(wait.begin, ops_[wait.awaited].end) + kLatestWakeUp);
    wait.next_op = next_;
    timeline_.waits.push_back(wait);
    host_ = wait.end;
  }

  bool loads_data(Micros from, Micros to) const {
    const auto span = std::ranges::partition_point(
        calls_.data_loading, [&](const HostSpan& loading) { return loading.end <= from; });
    return span != calls_.data_loading.end() && span->begin < to;
  }

  /// The CPU paused from the time `host_` until `resumed`. Returns the op of `stream` that it was
  /// probably waiting for, or kNoIndex. If the trace has launch events, the op must be the last on
  /// its stream, run for more than half the pause's length, and end near `resumed`. In traces
  /// without launch events, and for Gloo, whose waits are not recorded, any op that ends in the
  /// pause qualifies.
  std::uint32_t awaited_in_pause(const Stream& stream, Micros resumed) const {
    const std::uint32_t index =
        timeline_.has_launches ? stream.back() : last_ended(stream, resumed);
    if (index == kNoIndex) return index;
    const DeviceOp& op = ops_[index];
    const Micros pause = resumed - host_;
    const bool fills_pause = op.duration() > pause / 2 &&
                             std::abs(op.end - resumed) <= std::min(pause / 4, kLatestWakeUp);
    const bool fits = op.end - host_ >= kShortestInferredWait &&
                      (fills_pause || !timeline_.has_launches) && !loads_data(host_, op.end);
    return fits ? index : kNoIndex;
  }

  void infer_wait(Micros resumed) {
    const bool is_filtered = calls_.stream_waits.empty();
    if (resumed - host_ < (is_filtered ? kShortestInferredWait : kShortestWaitIfUnfiltered)) return;
    std::uint32_t awaited = kNoIndex;
    for (const Stream* stream : recent_) keep_later(awaited, awaited_in_pause(*stream, resumed));
    if (awaited == kNoIndex) return;
    const Micros end = std::min(ops_[awaited].end, resumed);
    timeline_.waits.push_back({host_, end, awaited, next_});
    host_ = end;
  }

  /// Returns the time of the latest cudaStreamWaitEvent call that precedes the launch of `op` and
  /// is not yet attributed to an op, or nullopt. If `op` is a compute kernel, all such calls are
  /// attributed to it. If it is a collective, only the latest is, since that call is the one for
  /// its stream.
  std::optional<Micros> last_stream_wait(const DeviceOp& op) {
    const std::vector<Micros>& times = calls_.stream_waits;
    for (; stream_wait_ < times.size() && times[stream_wait_] <= op.launch; ++stream_wait_)
      unused_stream_waits_.push_back(times[stream_wait_]);
    if (unused_stream_waits_.empty()) return {};
    const Micros last = unused_stream_waits_.back();
    op.communicates() ? unused_stream_waits_.pop_back() : unused_stream_waits_.clear();
    return last;
  }

  /// Returns the last op of `stream` that was launched by `told`, the time of a cudaStreamWaitEvent
  /// call, and that ended by `time`.
  std::uint32_t last_awaited(const Stream& stream, Micros told, Micros time) const {
    const auto later = std::ranges::partition_point(
        stream, [&](std::uint32_t op) { return ops_[op].launch <= told; });
    return last_ended({stream.begin(), later}, time);
  }

  void add_op(DeviceOp& op) {
    Stream& own = streams_[op.after[0]];
    op.after[0] = own.empty() ? kNoIndex : own.back();
    if (!timeline_.on_cpu && !op.only_queued) find_other_streams(op, own);
    own.push_back(next_);
    std::erase(recent_, &own);
    recent_.push_back(&own);
    if (recent_.size() > kStreamsSearched) recent_.erase(recent_.begin());
  }

  /// Infers the cross-stream dependencies of `op`, whose stream is `own`. The candidates are the
  /// ops on other streams that were launched before `op` and ended before it began. `op` depends on
  /// a candidate if:
  ///   - the candidate ended after `op` was otherwise ready to start;
  ///   - `op` is a collective and the candidate is not, so the candidate may have produced the
  ///     collective's input;
  ///   - `op` is not a collective, and the candidate was launched before the cudaStreamWaitEvent
  ///     call that precedes `op`; or
  ///   - `op` is not a collective, the trace has no such calls, and the candidate is a collective
  ///     launched after the previous op of `own`.
  void find_other_streams(DeviceOp& op, const Stream& own) {
    const std::optional<Micros> told = last_stream_wait(op);
    const Micros ready = own.empty() ? op.launch : std::max(op.launch, ops_[own.back()].end);
    for (const Stream* stream : recent_) {
      const std::uint32_t index = stream == &own ? kNoIndex : last_ended(*stream, op.begin);
      if (index == kNoIndex) continue;
      const DeviceOp& other = ops_[index];
      const bool is_blocking = calls_.stream_waits.empty() && (own.empty() || own.back() < index);
      const bool exchanges_data =
          op.communicates() ? !other.communicates() : other.communicates() && is_blocking;
      std::uint32_t& after = op.after[other.communicates() ? 2 : 1];
      if (exchanges_data || other.end > ready + kClockTolerance)
        keep_later(after, index);
      else if (told && !op.communicates())
        keep_later(after, last_awaited(*stream, *told, op.begin));
    }
  }

  RankTimeline& timeline_;
  std::deque<DeviceOp>& ops_;
  const HostCalls& calls_;
  Micros host_;  ///< the time up to which CPU activity has been processed
  std::uint32_t next_ = 0;
  std::map<std::uint32_t, Stream> streams_;
  std::vector<const Stream*> recent_;
  std::size_t stream_wait_ = 0;
  std::vector<Micros> unused_stream_waits_;
};

}  // namespace

void infer_dependencies(RankTimeline& timeline, const HostCalls& calls,
                        const std::vector<DeviceWait>& blocked) {
  DependencyFinder(timeline, calls).run(blocked);
}

}  // namespace stepcast
