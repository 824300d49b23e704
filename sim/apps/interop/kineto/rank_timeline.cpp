#include "sim/apps/interop/kineto/rank_timeline.h"

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

#include "sim/apps/interop/kineto/dependencies.h"
#include "sim/apps/interop/kineto/host_activities.h"
#include "sim/apps/interop/kineto/op_details.h"
#include "sim/base/error.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

constexpr Micros kEndOfTime = std::numeric_limits<Micros>::infinity();
/// The launch times of ops without a launch event: kUnknownLaunch until order_by_launch() replaces
/// it, and kBeforeProfile if the op was already queued when the profiler started.
constexpr Micros kUnknownLaunch = kEndOfTime, kBeforeProfile = -kEndOfTime;
/// A launch call is considered blocked by a full launch queue if it lasts at least kBlockedLaunch
/// and its kernel starts at least kQueueDelay after the call returns.
constexpr Micros kBlockedLaunch = 30, kQueueDelay = 1000;

/// Computes the total length of a union of time intervals. Intervals must be added in order of
/// start time.
struct Coverage {
  Micros until = -kEndOfTime, total = 0;

  /// Adds the interval of `op`, and returns the time that was not covered before.
  Micros add(const DeviceOp& op) {
    const Micros more = std::max(op.end - std::max(op.begin, until), 0.0);
    until = std::max(until, op.end);
    total += more;
    return more;
  }
};

/// Returns the breakdown of device time. `ops` must be sorted by start time and include at least
/// one kernel.
TimeSplit split_of(const std::deque<DeviceOp>& ops) {
  TimeSplit split{.begin = kEndOfTime};
  Coverage compute, kernels, anything;
  for (const DeviceOp& op : ops) {
    if (op.kernel_class == KernelClass::kMemoryCopy) continue;
    split.begin = std::min(split.begin, op.begin);
    kernels.add(op);
    if (op.computes()) split.by_class[static_cast<std::size_t>(op.kernel_class)] += compute.add(op);
  }
  split.end = kernels.until;
  for (DeviceOp op : ops) {
    op.begin = std::clamp(op.begin, split.begin, split.end);
    op.end = std::clamp(op.end, split.begin, split.end);
    anything.add(op);
  }
  split.compute = compute.total;
  split.exposed_communication = std::max(kernels.total - compute.total, 0.0);
  split.idle = std::max(split.end - split.begin - kernels.total, 0.0);
  split.copying = std::max(anything.total - kernels.total, 0.0);
  return split;
}

class TimelineBuilder {
 public:
  TimelineBuilder(TraceEvents& trace, RankTimeline& timeline)
      : trace_(trace),
        timeline_(timeline),
        ops_(timeline.ops),
        calls_(find_host_calls(trace, timeline.on_cpu)),
        collectives_(trace, timeline),
        operators_(trace, calls_),
        blocked_(calls_.synchronizations) {}

  void build() {
    timeline_.on_cpu ? add_cpu_ops() : add_gpu_ops();
    if (ops_.empty())
      throw Error(ErrorKind::kInput,
                  {{.file = timeline_.process.file,
                    .message = "has no kernels and no operators; profile with the CPU and CUDA "
                               "activities, and record_shapes=True"}});
    timeline_.optimizer_steps = calls_.optimizer_steps;
    calls_.launches = {};
    operators_.finish(timeline_, calls_.steps.size() > 1 ? calls_.steps.front().end : -kEndOfTime);
    trace_.host = {};
    timeline_.split = split_of(ops_);
    order_by_launch();
    keep_steps();
    limit_graph();
    std::ranges::stable_sort(blocked_, {}, &DeviceWait::begin);
    infer_dependencies(timeline_, calls_, blocked_);
    classify_host_time(timeline_, calls_);
  }

 private:
  const HostCall* launch_of(const TraceEvent& kernel) const {
    const auto correlation_of = [&](const HostCall& call) {
      return trace_.host[call.event].correlation;
    };
    const auto found =
        std::ranges::lower_bound(calls_.launches, kernel.correlation, {}, correlation_of);
    return found != calls_.launches.end() && correlation_of(*found) == kernel.correlation ? &*found
                                                                                          : nullptr;
  }

  /// Classifies a kernel. The operator that launched it is more reliable for this than the kernel's
  /// name.
  KernelClass class_of(const TraceEvent& kernel, const CallContext& context) const {
    const KernelClass own = trace_.names[kernel.name].kernel_class;
    if (kernel.kind == EventKind::kMemoryCopy) return KernelClass::kMemoryCopy;
    if (own == KernelClass::kCommunication) return own;
    if (context.in_optimizer) return KernelClass::kOptimizer;
    if (context.cataloged == kNoIndex) return own;
    return trace_.names[trace_.host[context.cataloged].name].kernel_class;
  }

  void add_gpu_ops() {
    std::ranges::sort(trace_.device, {}, [](const TraceEvent& event) {
      return std::tie(event.begin, event.end, event.correlation, event.track, event.name);
    });
    for (; !trace_.device.empty(); trace_.device.pop_front()) {
      const TraceEvent& kernel = trace_.device.front();
      const HostCall* const call = launch_of(kernel);
      const CallContext context = call != nullptr ? call->context : CallContext{};
      DeviceOp& op = add_op(kernel, class_of(kernel, context));
      const bool has_call = context.collective != kNoIndex;
      op.detail =
          op.communicates()
              ? collectives_.add(kernel, has_call ? &trace_.host[context.collective] : nullptr)
              : operators_.add(kernel, context);
      if (call != nullptr)
        add_launch(op, trace_.host[call->event]);
      else if (precedes_all_calls(kernel))
        op.launch = kBeforeProfile;
    }
  }

  /// Returns whether `kernel` was launched before every traced runtime call. Correlation IDs rise
  /// with each call, and 0 is no ID.
  bool precedes_all_calls(const TraceEvent& kernel) const {
    return kernel.correlation != 0 && !calls_.launches.empty() &&
           kernel.correlation < trace_.host[calls_.launches.front().event].correlation;
  }

  DeviceOp& add_op(const TraceEvent& event, KernelClass kernel_class) {
    return ops_.emplace_back(DeviceOp{.launch = kUnknownLaunch,
                                      .begin = event.begin,
                                      .end = event.end,
                                      .after = {event.track, kNoIndex, kNoIndex},
                                      .name = event.name,
                                      .kernel_class = kernel_class});
  }

  void add_launch(DeviceOp& op, const TraceEvent& call) {
    op.launch = call.begin;
    timeline_.has_launches = true;
    if (op.kernel_class == KernelClass::kMemoryCopy && op.end <= call.end)
      blocked_.push_back({.begin = call.begin, .end = call.end, .name = op.name});
    else if (call.duration() >= kBlockedLaunch && op.begin - call.end >= kQueueDelay)
      blocked_.push_back({.begin = call.begin + kLaunchDelay, .end = call.end});
  }

  void add_cpu_ops() {
    for (const HostCall& call : calls_.launches) {
      const TraceEvent& event = trace_.host[call.event];
      const KernelClass kernel_class = class_of(event, call.context);
      if (kernel_class == KernelClass::kCommunication) continue;
      DeviceOp& op = add_op(event, kernel_class);
      op.launch = op.begin;
      if (call.context.cataloged != kNoIndex)
        op.detail = operators_.add(trace_.host[call.context.cataloged], call.context);
    }
    // In a CPU-only trace, a collective has two events: its call, and its transfer on a worker
    // thread. Pair them in order, and use the call's start as the launch time, because the transfer
    // may have to wait for the thread.
    const bool all_called = calls_.collective_calls.size() == calls_.transfers.size();
    for (std::size_t i = 0; i < calls_.transfers.size(); ++i) {
      const TraceEvent& transfer = trace_.host[calls_.transfers[i]];
      DeviceOp& op = add_op(transfer, KernelClass::kCommunication);
      op.launch =
          all_called ? std::min(trace_.host[calls_.collective_calls[i]].begin, op.begin) : op.begin;
      op.detail = collectives_.add(transfer, nullptr);
    }
    std::ranges::stable_sort(ops_, {}, &DeviceOp::begin);
  }

  /// Sorts the ops by launch time. An op with kUnknownLaunch gets the previous op's launch time.
  /// If the trace has no launch events at all, an op's start time serves as its launch time
  /// instead, except for a collective that starts right after the previous op on its stream
  /// (DeviceOp::only_queued).
  void order_by_launch() {
    std::map<std::uint32_t, const DeviceOp*> last_of_stream;
    Micros last = kBeforeProfile;
    std::uint32_t position = 0;
    for (DeviceOp& op : ops_) {
      const DeviceOp* const earlier = std::exchange(last_of_stream[op.after[0]], &op);
      if (op.launch == kUnknownLaunch || (op.launch == kBeforeProfile && !timeline_.has_launches)) {
        op.only_queued = !timeline_.has_launches && op.communicates() && earlier != nullptr &&
                         op.begin - earlier->end < kLaunchDelay;
        op.launch = timeline_.has_launches || op.only_queued ? last : op.begin;
      }
      if (earlier != nullptr) op.launch = std::max(op.launch, earlier->launch);
      if (op.launch != kBeforeProfile) last = op.launch;
      // Store the position temporarily, as a tie-breaker for the sort. This avoids the extra memory
      // that stable_sort() needs.
      op.after[1] = position++;
    }
    std::ranges::sort(ops_, {},
                      [](const DeviceOp& op) { return std::pair(op.launch, op.after[1]); });
    for (DeviceOp& op : ops_) op.after[1] = kNoIndex;
  }

  auto first_launched_from(Micros time) const {
    return std::ranges::lower_bound(ops_, time, {}, &DeviceOp::launch);
  }

  std::ptrdiff_t kernels_in(const TracedStep& step) const {
    return std::count_if(first_launched_from(step.begin), first_launched_from(step.end),
                         [](const DeviceOp& op) { return op.computes(); });
  }

  /// Drops a last step that was cut off, or that holds only the code after the loop. A single
  /// earlier step may be the unusual one, so both signs are needed then.
  void drop_incomplete_step() {
    std::vector<TracedStep>& steps = timeline_.steps;
    const std::ptrdiff_t earlier = std::ssize(steps) - 1;
    if (earlier < 1) return;
    // If the steps are microbatches, a short last one may hold the optimizer step of them all.
    if (calls_.optimizer_steps > 0 && calls_.optimizer_steps < earlier &&
        calls_.last_optimizer_step >= steps.back().begin)
      return;
    const bool lacks_optimizer =
        calls_.optimizer_steps >= earlier && calls_.last_optimizer_step < steps.back().begin;
    const bool is_short = std::all_of(steps.begin(), steps.end() - 1, [&](const TracedStep& step) {
      return kernels_in(step) > 2 * kernels_in(steps.back());
    });
    if (earlier == 1 ? !(lacks_optimizer && is_short) : !(lacks_optimizer || is_short)) return;
    timeline_.process.warnings.push_back(warning_note(
        "incomplete_step", "ProfilerStep#" + std::to_string(steps.back().number) +
                               " is omitted, since it has " +
                               (lacks_optimizer ? "no optimizer step"
                                                : "under half the kernels of every other step")));
    std::deque<DeviceOp> kept(ops_.begin(), first_launched_from(steps.back().begin));
    std::ranges::stable_sort(kept, {}, &DeviceOp::begin);
    timeline_.split = split_of(kept);
    steps.pop_back();
  }

  /// Sets the timeline's time window to span the profiled steps, and drops the ops that were
  /// launched outside that window.
  void keep_steps() {
    for (const TracedStep& step : calls_.steps)
      if (kernels_in(step) > 0) timeline_.steps.push_back(step);
    drop_incomplete_step();
    if (timeline_.steps.empty()) {
      timeline_.host_begin = std::min(
          first_launched_from(std::numeric_limits<Micros>::lowest())->launch, timeline_.split.end);
      if (!calls_.data_loading.empty())
        timeline_.host_begin = std::min(timeline_.host_begin, calls_.data_loading.front().begin);
      timeline_.host_end = ops_.back().launch;
    } else {
      timeline_.host_begin = timeline_.steps.front().begin;
      timeline_.host_end = timeline_.steps.back().end;
    }
    timeline_.begin = timeline_.host_begin;
    for (; ops_.front().launch < timeline_.host_begin; ops_.pop_front())
      timeline_.begin = std::max(timeline_.begin, ops_.front().end);
    while (ops_.back().launch > timeline_.host_end) ops_.pop_back();
    timeline_.begin = std::clamp(main_stream_begin(), timeline_.host_begin, timeline_.begin);
    timeline_.steps_end = timeline_.end = last_end();
  }

  /// Returns the start of the first op on the stream with the most compute time. Other streams may
  /// prefetch a batch while this stream still works on the step before.
  Micros main_stream_begin() const {
    std::map<std::uint32_t, Micros> compute;
    for (const DeviceOp& op : ops_) compute[op.after[0]] += op.computes() ? op.duration() : 0;
    const std::uint32_t stream = std::ranges::max_element(compute, {}, [](const auto& entry) {
                                   return entry.second;
                                 })->first;
    return std::ranges::find(ops_, stream, [](const DeviceOp& op) { return op.after[0]; })->begin;
  }

  Micros last_end() const {
    return std::max(timeline_.host_end, std::ranges::max_element(ops_, {}, &DeviceOp::end)->end);
  }

  /// Truncates the graph to at most kMaxGraphOps ops. The cut is made at a step boundary if at
  /// least one complete step fits.
  void limit_graph() {
    if (ops_.size() <= kMaxGraphOps) return;
    const std::vector<TracedStep>& steps = timeline_.steps;
    const auto cut_step = std::ranges::partition_point(
        steps, [&](const TracedStep& step) { return step.end <= ops_[kMaxGraphOps].launch; });
    const auto whole_steps = static_cast<double>(cut_step - steps.begin());
    timeline_.host_end = whole_steps > 0 ? std::prev(cut_step)->end : ops_[kMaxGraphOps].launch;
    while (ops_.size() > kMaxGraphOps ||
           (ops_.size() > 1 && ops_.back().launch > timeline_.host_end))
      ops_.pop_back();
    timeline_.end = last_end();
    if (whole_steps > 0)
      timeline_.graph_share = whole_steps / static_cast<double>(steps.size());
    else if (timeline_.end > timeline_.begin)
      timeline_.graph_share =
          (timeline_.end - timeline_.begin) / (timeline_.steps_end - timeline_.begin);
    timeline_.process.warnings.push_back(
        warning_note("partial_timeline",
                     "its causes are priced on the first " +
                         with_thousands(static_cast<double>(ops_.size())) + " kernels",
                     {{"kernels", std::to_string(ops_.size())}}));
  }

  TraceEvents& trace_;
  RankTimeline& timeline_;
  std::deque<DeviceOp>& ops_;
  HostCalls calls_;
  CollectiveTable collectives_;
  OperatorTimes operators_;
  std::vector<DeviceWait> blocked_;
};

}  // namespace

RankTimeline timeline_of(TraceEvents trace) {
  RankTimeline timeline;
  timeline.process = std::move(trace.process);
  timeline.on_cpu =
      std::ranges::find(trace.device, EventKind::kKernel, &TraceEvent::kind) == trace.device.end();
  TimelineBuilder(trace, timeline).build();
  timeline.names = std::move(trace.names);
  return timeline;
}

}  // namespace stepcast
