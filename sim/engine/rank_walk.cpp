#include "sim/engine/rank_walk.h"

#include <algorithm>
#include <utility>

#include "sim/base/error.h"
#include "sim/program/op_text.h"

namespace stepcast {
namespace {

/// What a lane waits for if it must be tried again, and if it is done.
constexpr double kAlwaysKnown = 0, kNeverKnown = kUnknown;

}  // namespace

RankWalk::RankWalk(std::uint32_t rank_class, const Program& program, const ProgramIndex& index,
                   const Script& script, const FoldedChannels& channels, Meetings& meetings,
                   KernelClock clock, double start, JointInputs* joint, RoundCut cut)
    : free_(program.streams.size()),
      joint_(joint),
      cut_(cut),
      rank_class_(rank_class),
      program_(program),
      index_(index),
      script_(script),
      channels_(channels),
      meetings_(meetings),
      clock_(std::move(clock)),
      beside_(meetings),
      slots_(index.num_slots(), kUnknown),
      entered_(index.num_segments(), kUnknown),
      end_of_calls_(index.calls().data() + index.calls().size()),
      cpu_(start),
      cpu_call_(index.calls().data()),
      cpu_entry_(entered_.data()) {
  lanes_.reserve(script.lanes.size());
  for (double* free = free_.data(); const Script::Lane& lane : script.lanes)
    lanes_.push_back(
        {.blocks = lane.blocks.data(),
         .num_streams = lane.streams.size(),
         .call = cpu_call_,
         .free = std::exchange(free, free + lane.streams.size()),
         .awaited = &kAlwaysKnown,
         .mark = cut.rounds > 0 ? cpu_call_ + (cut.position - 2 * cut.length) : nullptr});
  if (cut.rounds > 0) marks_.fill(free_);
  run_cpu();
}

/// The CPU issues segment after segment, until it must wait for a stream.
inline void RankWalk::run_cpu() {
  double cpu = cpu_;
  const Script::Segment* segment = cpu_segment_;
  for (; segment || cpu_call_ != end_of_calls_; segment = nullptr) {
    if (!segment) segment = script_.segments[(cpu_call_++)->block].data();
    *cpu_entry_++ = cpu;
    cpu += segment->issue;
    if ((segment++)->host_wait) break;
  }
  cpu_ = cpu;
  cpu_segment_ = segment;
}

std::uint64_t RankWalk::advance(bool only_clock) {
  may_have_released_ = !only_clock;
  pace_changed_ = kAlwaysKnown;
  Lane *const first = lanes_.data(), *const end = first + lanes_.size();
  std::uint64_t steps = 0;
  // The loop goes round the lanes until it returns to the one that it tried last.
  Lane *lane = first, *tried = first;
  do {
    if (*lane->awaited > kUnknown) {
      steps += advance_lane(*lane);
      // Only the lane of the paced kernels waits for the clock.
      if (!may_have_released_) break;
      tried = lane;
    }
    if (++lane == end) lane = first;
  } while (lane != tried);
  return steps;
}

[[gnu::always_inline]] inline std::uint64_t RankWalk::advance_lane(Lane& lane) {
  std::uint64_t taken = 0;
  const Script::Range* const blocks = lane.blocks;
  const ScriptStep* const steps = script_.steps.data();
  for (const CallIndex* call = lane.call; call != end_of_calls_; ++call) {
    if (call == lane.mark) [[unlikely]]
      pass_mark(lane);
    if (blocks[call->block].begin == blocks[call->block].end) continue;
    lane.call = call;
    const ScriptStep* const first =
        lane.step ? std::exchange(lane.step, nullptr) : steps + blocks[call->block].begin;
    const ScriptStep* const end = steps + blocks[call->block].end;
    for (const ScriptStep* step = first; step != end; ++step, ++taken)
      if (const double* const awaited = take(lane, step)) {
        lane.step = step;
        lane.awaited = awaited;
        return taken;
      }
  }
  lane.call = end_of_calls_;
  lane.awaited = &kNeverKnown;
  return taken;
}

[[gnu::always_inline]] inline const double* RankWalk::take(Lane& lane, const ScriptStep*& current) {
  const ScriptStep& step = *current;
  const double& cpu = entered_[lane.call->first_segment + step.segment];
  if (cpu <= kUnknown) return &cpu;
  switch (step.kind) {
    case StepKind::kGate:
      return pass_gate(lane, step, lane.call->first_signal + step.argument);
    case StepKind::kEarlierGate:
      return pass_gate(lane, step, index_.earlier_slot(*lane.call, step.argument));
    case StepKind::kKernels:
      return clock_.run_shared ? run_shared(lane, step, cpu) : run_paced(lane, step, cpu);
    case StepKind::kMap:
      may_have_released_ = true;
      apply(lane, step, cpu);
      return nullptr;
    case StepKind::kJointMap:
      may_have_released_ = true;
      return apply_jointly(lane, step, cpu);
    case StepKind::kTransfer:
      may_have_released_ = true;
      return transfer(lane, step, cpu);
    case StepKind::kHostMark:
      may_have_released_ = true;
      cpu_ = std::max(cpu_, lane.free[step.stream]);
      run_cpu();
      return nullptr;
    case StepKind::kIsolated:
      return run_isolated(lane, current, cpu);
  }
  return &kNeverKnown;
}

inline const double* RankWalk::pass_gate(Lane& lane, const ScriptStep& step, std::uint32_t slot) {
  if (slot == kNone) return nullptr;
  if (slots_[slot] <= kUnknown) return &slots_[slot];
  lane.free[step.stream] = std::max(lane.free[step.stream], slots_[slot]);
  return nullptr;
}

[[gnu::flatten]] void RankWalk::apply(Lane& lane, const ScriptStep& step, double cpu) {
  const MaxPlusMap& map = script_.maps[step.argument];
  if (lane.num_streams == 1)
    apply_to(lane, std::integral_constant<std::size_t, 1>(), map, cpu, nullptr);
  else if (lane.num_streams == 2)
    apply_to(lane, std::integral_constant<std::size_t, 2>(), map, cpu, nullptr);
  else if (lane.num_streams == 3)
    apply_to(lane, std::integral_constant<std::size_t, 3>(), map, cpu, nullptr);
  else
    apply_to(lane, lane.num_streams, map, cpu, nullptr);
}

template <typename Count>
void RankWalk::apply_to(Lane& lane, Count num_streams, const MaxPlusMap& map, double cpu,
                        const double* group) {
  const std::size_t streams = num_streams;
  const double* coefficient = &script_.coefficients[map.first_coefficient];
  const auto next_row = [&] {
    double time = cpu + coefficient[streams];
#pragma GCC unroll 3
    for (std::size_t i = 0; i < streams; ++i) time = std::max(time, lane.free[i] + coefficient[i]);
    coefficient += streams + 1;
    for (std::size_t i = 0; group && i <= streams; ++i)
      time = std::max(time, group[i] + *coefficient++);
    return time;
  };
  std::array<double, kMaxStreams> ends;
#pragma GCC unroll 3
  for (std::size_t i = 0; i < streams; ++i) ends[i] = next_row();
  for (std::uint32_t i = 0; i < map.num_exports; ++i)
    slots_[lane.call->first_signal + script_.exports[map.first_export + i]] = next_row();
  std::copy_n(ends.begin(), streams, lane.free);
}

const double* RankWalk::apply_jointly(Lane& lane, const ScriptStep& step, double cpu) {
  const auto id = static_cast<std::uint32_t>(&lane - lanes_.data());
  if (!lane.joined) {
    std::array<double, kMaxStreams + 1> inputs;
    *std::copy_n(lane.free, lane.num_streams, inputs.begin()) = cpu;
    lane.joined = &joint_->post(id, std::span(inputs).first(lane.num_streams + 1));
  }
  if (*lane.joined == kUnknown) return lane.joined;
  lane.joined = nullptr;
  apply_to(lane, lane.num_streams, script_.maps[step.argument], cpu, joint_->latest(id));
  return nullptr;
}

[[gnu::always_inline]] inline const double* RankWalk::transfer(Lane& lane, const ScriptStep& step,
                                                               double cpu) {
  const TransferStep& transfer = script_.transfers[step.argument];
  if (lane.posted == kNone) {
    lane.posted_at = std::max(cpu + transfer.issue, lane.free[step.stream]);
    lane.posted = meetings_.post(channels_.at(rank_class_, transfer.channel),
                                 index_.earlier_uses(*lane.call, transfer.place) + transfer.ordinal,
                                 transfer.transfer, lane.posted_at, transfer.receives_eagerly);
    if (contains(clock_.channels, transfer.channel))
      beside_.add(lane.posted, row_of(program_, transfer.channel));
    if (isolated_ && contains(isolated_->rivals, transfer.channel))
      posted_rivals_.push_back(lane.posted);
    pace_changed_ = kAlwaysKnown;
  }
  const double& ended = meetings_.meeting(lane.posted).end;
  if (ended <= kUnknown) return &ended;
  const double end = transfer.receives_eagerly ? std::max(ended, lane.posted_at) : ended;
  lane.posted = kNone;
  lane.free[step.stream] = end;
  if (transfer.signal != kNone) slots_[lane.call->first_signal + transfer.signal] = end;
  return nullptr;
}

/// As long as the clock has not come to a kernel's end, transfers may begin that delay it.
[[gnu::flatten]] const double* RankWalk::run_paced(Lane& lane, const ScriptStep& step, double cpu) {
  const double now = clock_.network.now();
  double end = lane.free[step.stream];
  beside_.forget_before(end);
  TransfersBeside::Pace pace(beside_, clock_.rates);
  const auto end_of = [&](const KernelStep& kernel) {
    return pace.end_of(std::max(cpu + kernel.issue, end), kernel.work, kernel.memory_bound);
  };
  const KernelStep* const first = &script_.kernels[step.argument];
  const KernelStep* kernel = first + lane.kernel;
  for (end = end_of(*kernel); end <= now; end = end_of(*++kernel)) {
    if (kernel->is_last) return end_kernel(lane, step, *kernel, end), nullptr;
    kernel_ends_.push_back(+end);  // A reference would keep `end` out of its register.
  }
  if (kernel != first + lane.kernel) lane.free[step.stream] = kernel_ends_.back();
  lane.kernel = static_cast<std::uint32_t>(kernel - first);
  while (!kernel->is_last) end = end_of(*++kernel);
  return wait_for_clock(lane, end);
}

inline const double* RankWalk::wait_for_clock(Lane& lane, double date) {
  if (std::exchange(lane.called_at, date) != date) clock_.network.set_timer(clock_.timer, date);
  pace_changed_ = kUnknown;
  return &pace_changed_;
}

/// Begins, continues or declines an isolated run. At its end, `step` moves past the replaced steps.
const double* RankWalk::run_isolated(Lane& lane, const ScriptStep*& step, double cpu) {
  const IsolatedRun& run = script_.isolated[step->argument];
  const double now = clock_.network.now();
  if (!isolated_) {
    const double begin = std::max(lane.free[step->stream], cpu + run.ops.front().issue);
    if (has_passed(begin, now)) return nullptr;
    if (begin <= now) lane.called_at = kUnknown;  // The timer may have fired for this date.
    if (begin > now || may_have_released_) return wait_for_clock(lane, begin);
    if (!can_isolate(run)) return nullptr;
    isolated_ = &run;
    progress_.op = run.ops.data();
    least_end_ = begin + run.least_duration;
    for (const IsolatedRun::Replaced& steps : run.replaced) {
      Lane& member = lanes_[steps.lane];
      member.awaited = &kNeverKnown;
      for (const double* free = member.free;
           const Stream stream : script_.lanes[steps.lane].streams)
        progress_.free[static_cast<std::size_t>(stream)] = *free++;
    }
  }
  if (now < least_end_) return wait_for_clock(lane, least_end_);
  if (const double end = time_run(cpu, false, progress_, beside_); end <= now) {
    end_isolated(end);
    step = &script_.steps[run.replaced.front().end - 1];
    return nullptr;
  }
  RunProgress ahead = progress_;
  TransfersBeside beside = beside_;
  return wait_for_clock(lane, time_run(cpu, true, ahead, beside));
}

/// Returns whether the other lanes of the run wait for it to begin, and no rival is posted.
bool RankWalk::can_isolate(const IsolatedRun& run) const {
  for (const IsolatedRun::Replaced& steps : std::span(run.replaced).subspan(1))
    if (const Lane& lane = lanes_[steps.lane];
        lane.call != lanes_.front().call || lane.step != &script_.steps[steps.begin])
      return false;
  return std::ranges::none_of(lanes_, [&](const Lane& lane) {
    return lane.posted != kNone &&
           contains(run.rivals, script_.transfers[lane.step->argument].channel);
  });
}

/// Times the ops of the isolated run from `progress` on, and returns the end of the kernel at which
/// it stops. An estimate stops at the last kernel. Otherwise it also stops at a kernel that ends in
/// the future, since a transfer may still slow that one.
[[gnu::flatten]] double RankWalk::time_run(double cpu, bool is_estimate, RunProgress& progress,
                                           TransfersBeside& beside) {
  const CallIndex& call = *lanes_.front().call;
  double* const slots = slots_.data() + call.first_signal;
  const double until = is_estimate ? -kNever : clock_.network.now();
  TransfersBeside::Pace pace(beside, clock_.rates);
  for (const IsolatedOp* const last = &isolated_->ops.back();; ++progress.op) {
    const IsolatedOp& op = *progress.op;
    double& free = progress.free[static_cast<std::size_t>(op.stream)];
    double begin = std::max(cpu + op.issue, free);
    for (const std::uint32_t signal : op.waits)
      if (signal != kNone) begin = std::max(begin, slots[signal]);
    const bool is_paced = op.kind == IsolatedOp::Kind::kPacedKernel;
    const double end =
        is_paced ? pace.end_of(begin, op.duration, op.memory_bound) : begin + op.duration;
    if (&op == last || (op.stream == Stream::kCompute && end > until)) return end;
    if (is_paced && !is_estimate) kernel_ends_.push_back(+end);
    if (op.signal != kNone) slots[op.signal] = end;
    free = end;
    if (op.kind != IsolatedOp::Kind::kMeeting) continue;
    const Meetings::MeetingId id = meetings_.record(
        channels_.at(rank_class_, op.channel), index_.earlier_uses(call, op.place) + op.ordinal,
        {.start = begin, .end = end, .missing = 0, .transfer = op.transfer});
    if (!contains(clock_.channels, op.channel)) continue;
    beside.forget_before(progress.free.front());
    beside.add(id, row_of(program_, op.channel));
    pace.forget_rates();
  }
}

void RankWalk::end_isolated(double end) {
  const IsolatedRun& run = *std::exchange(isolated_, nullptr);
  for (const Meetings::MeetingId id : std::exchange(posted_rivals_, {}))
    if (const Meeting& rival = meetings_.meeting(id);
        rival.missing == 0 && has_passed(rival.start, end))
      throw PostedTooLate{};
  const IsolatedOp& last = run.ops.back();
  progress_.free.front() = end;
  if (last.kind == IsolatedOp::Kind::kPacedKernel) kernel_ends_.push_back(end);
  if (last.signal != kNone) slots_[lanes_.front().call->first_signal + last.signal] = end;
  for (const IsolatedRun::Replaced& steps : run.replaced) {
    Lane& lane = lanes_[steps.lane];
    for (double* free = lane.free; const Stream stream : script_.lanes[steps.lane].streams)
      *free++ = progress_.free[static_cast<std::size_t>(stream)];
    lane.awaited = &kAlwaysKnown;
    if (steps.lane > 0) lane.step = script_.steps.data() + steps.end;
  }
  may_have_released_ = true;
}

const double* RankWalk::run_shared(Lane& lane, const ScriptStep& step, double cpu) {
  do {
    const KernelStep& kernel = script_.kernels[step.argument + lane.kernel];
    if (!std::exchange(lane.runs_shared, true))
      clock_.run_shared(std::max(cpu + kernel.issue, lane.free[step.stream]), kernel.work,
                        [this, &lane] { lane.shared_end = clock_.network.now(); });
    if (lane.shared_end == kUnknown) return &lane.shared_end;
    lane.runs_shared = false;
    end_kernel(lane, step, kernel, std::exchange(lane.shared_end, kUnknown));
  } while (lane.kernel > 0);
  return nullptr;
}

void RankWalk::end_kernel(Lane& lane, const ScriptStep& step, const KernelStep& kernel,
                          double end) {
  lane.free[step.stream] = end;
  lane.kernel = kernel.is_last ? 0 : lane.kernel + 1;
  kernel_ends_.push_back(end);
  if (kernel.signal == kNone) return;
  slots_[lane.call->first_signal + kernel.signal] = end;
  may_have_released_ = true;
}

void RankWalk::pass_mark(Lane& lane) {
  const auto rounds = (index_.calls().data() + cut_.position - lane.mark) / cut_.length;
  std::copy_n(lane.free, lane.num_streams,
              marks_[static_cast<std::size_t>(rounds)].begin() + (lane.free - free_.data()));
  lane.mark = rounds > 0 ? lane.mark + cut_.length : nullptr;
}

RoundTimes RankWalk::round_times() const {
  const auto cpu_at = [&](std::size_t mark) {
    return entered_[index_.calls()[cut_.position - mark * cut_.length].first_segment];
  };
  RoundTimes times{.cpu = cpu_at(0) - cpu_at(1)};
  times.longest = times.last = times.cpu;
  for (std::size_t i = 0; const Script::Lane& lane : script_.lanes)
    for (const Stream stream : lane.streams) {
      const double last = marks_[0][i] - marks_[1][i], before = marks_[1][i] - marks_[2][i];
      times.last = std::max(times.last, last);
      times.longest = std::max({times.longest, last, before});
      if (stream == Stream::kCompute) {
        times.shortest = std::min(last, before);
        times.exposed_launches = cpu_at(0) - marks_[0][i];
      }
      ++i;
    }
  for (const CallIndex& call : index_.calls().subspan(cut_.position)) {
    const Script::Segment& first = script_.segments[call.block].front();
    times.exposed_launches += first.issue;
    if (first.host_wait) break;
  }
  return times;
}

bool RankWalk::done() const {
  return std::all_of(lanes_.begin(), lanes_.end(),
                     [&](const Lane& lane) { return lane.call == end_of_calls_; });
}

std::uint32_t RankWalk::calls_done(const Lane& lane) const {
  return static_cast<std::uint32_t>(lane.call - index_.calls().data());
}

double RankWalk::share_done() const {
  if (done()) return 1;
  return calls_done(*std::ranges::min_element(lanes_, {}, &Lane::call)) /
         static_cast<double>(index_.calls().size());
}

double RankWalk::end() const {
  double end = cpu_;
  for (const double free : free_) end = std::max(end, free);
  return end;
}

std::vector<std::string> RankWalk::stuck() const {
  std::vector<std::string> result;
  for (const Lane& lane : lanes_) {
    if (lane.call == end_of_calls_) continue;
    result.push_back(place_of(program_, calls_done(lane), lane.step->op));
  }
  return result;
}

}  // namespace stepcast
