#include "sim/engine/attribute.h"

#include <algorithm>
#include <array>
#include <map>
#include <span>
#include <utility>

namespace stepcast {
namespace {

AccountOp::Kind kind_of(const Op& op, const RankTiming& timing, bool is_paced) {
  using enum AccountOp::Kind;
  if (const auto channel = channel_of(op.what))
    return timing.is_local(*channel) ? kOwnTransfer : kMeeting;
  if (std::holds_alternative<Compute>(op.what)) return is_paced ? kPacedKernel : kKernel;
  if (std::holds_alternative<HostCopy>(op.what)) return kHostCopy;
  return orders_streams(op) ? kOrder : kIssue;
}

/// Merges two consecutive runs of ops by appending `next` to `stretch`. Does nothing if their
/// transfers use different streams, because a KernelStretch can have only one transfer stream.
void extend(KernelStretch& stretch, const KernelStretch& next) {
  if (next.num_ops == 0) return;
  if (next.stream != Stream::kCompute) {
    if (stretch.stream != Stream::kCompute && stretch.stream != next.stream) return;
    stretch.stream = next.stream;
    stretch.last_channel = next.last_channel;
    stretch.last_begin = stretch.duration + next.last_begin;
    stretch.last_end = stretch.duration + next.last_end;
  }
  stretch.num_ops += next.num_ops;
  stretch.lead = std::max(stretch.lead, stretch.issue - stretch.duration + next.lead);
  stretch.issue += next.issue;
  stretch.duration += next.duration;
}

class StretchFinder {
 public:
  StretchFinder(const BlockIndex& block, std::span<AccountOp> ops)
      : block_(block), ops_(ops), waiters_(block.num_signals) {
    for (const BlockIndex::Wait& wait : block.waits)
      if (wait.signal != kNone) ++waiters_[wait.signal];
    for (const BlockIndex::Signal& last : block.last_signals) ++waiters_[last.signal];
  }

  void run() {
    for (std::size_t i = ops_.size(); i-- > 0;) {
      AccountOp& op = ops_[i];
      op.is_plain = is_kernel(i) && op.num_waits == 0 && op.signal == kNone && is_kernel(i + 1);
      op.stretch = shortest_from(i);
      if (op.stretch.num_ops > 0) extend(op.stretch, ops_[i + op.stretch.num_ops].stretch);
    }
  }

 private:
  bool is_kernel(std::size_t i) const {
    return i < ops_.size() && ops_[i].is_kernel() && ops_[i].stream == Stream::kCompute;
  }
  /// Returns whether `op` is the only op that `waiting` waits for, and no other op waits for `op`.
  bool releases_only(const AccountOp& op, const AccountOp& waiting) const {
    return op.signal != kNone && waiters_[op.signal] == 1 && waiting.num_waits == 1 &&
           block_.waits[waiting.first_wait].signal == op.signal;
  }
  bool starts_transfer(std::size_t kernel, const KernelStretch& stretch) const {
    if (kernel + 1 == ops_.size()) return false;
    const AccountOp& next = ops_[kernel + 1];
    return next.kind == AccountOp::Kind::kOwnTransfer && next.stream != Stream::kCompute &&
           (stretch.stream == Stream::kCompute || stretch.stream == next.stream) &&
           releases_only(ops_[kernel], next);
  }

  /// Returns the shortest run of ops from op `first` whose timing can be precomputed (see
  /// KernelStretch). Also stores each transfer's exposed time, for which the kernels wait for it.
  KernelStretch shortest_from(std::size_t first) {
    KernelStretch stretch;
    const auto issue = [&](const AccountOp& op) {
      ++stretch.num_ops;
      stretch.issue += op.issue;
      stretch.lead = std::max(stretch.lead, stretch.issue - stretch.duration);
    };
    AccountOp* running = nullptr;  // the transfer that no kernel has waited for yet
    for (std::size_t i = first; is_kernel(i) && ops_[i].kind == AccountOp::Kind::kKernel; ++i) {
      issue(ops_[i]);
      if (ops_[i].num_waits > 0) {
        if (!running || !releases_only(*running, ops_[i])) break;
        running->exposed = std::max(0.0, stretch.last_end - stretch.duration);
        stretch.duration += running->exposed;
        running = nullptr;
      }
      stretch.duration += ops_[i].duration;
      if (ops_[i].signal == kNone) {
        if (running) continue;
        return is_kernel(i + 1) ? stretch : KernelStretch{};
      }
      if (running || !starts_transfer(i, stretch)) break;
      running = &ops_[++i];
      issue(*running);
      stretch.stream = running->stream;
      stretch.last_channel = running->channel;
      stretch.last_begin = stretch.duration;
      stretch.last_end = stretch.duration + running->duration;
    }
    return {};
  }

  const BlockIndex& block_;
  std::span<AccountOp> ops_;
  std::vector<int> waiters_;  // for each signal, the number of ops that wait for it
};

/// What the compute stream waits for: the CPU, or a line of reports.
using Cause = std::uint8_t;
constexpr Cause kHost = 0;  // 1 + index into TimeByCause::waits otherwise

/// An op that others may wait for.
struct Activity {
  double begin = 0;   ///< ready, and waiting for its partners if it has any
  double moving = 0;  ///< all partners are there
  double end = 0;
  Cause cause = kHost;
  bool began_at_issue = false;  ///< nothing but the CPU held it back
  Cause held_by = kHost;        ///< else: what ended when it began
};

/// Adds `rounds` times the change from `before` to `after` to each time of `account`.
void add_rounds(const RankAccount& before, const RankAccount& after, double rounds,
                RankAccount& account) {
  const auto add = [&](auto of) { of(account) += (of(after) - of(before)) * rounds; };
  for (const auto time :
       {&RankAccount::work, &RankAccount::unmeasured_sigma, &RankAccount::cpu_work})
    add([&](auto& of) -> auto& { return of.*time; });
  for (const auto time : {&TimeByCause::compute, &TimeByCause::wait_host, &TimeByCause::tail})
    add([&](auto& of) -> auto& { return of.time.*time; });
  for (std::size_t i = 0; i < account.time.waits.size(); ++i)
    for (const auto time : {&ChannelWait::time, &ChannelWait::moving})
      add([&](auto& of) -> auto& { return of.time.waits[i].*time; });
  for (std::size_t i = 0; i < account.compute_by_kind.size(); ++i)
    add([&](auto& of) -> auto& { return of.compute_by_kind[i]; });
  account.time.tail = std::max(account.time.tail, Seconds(0));  // It can be a rounding error.
}

/// With `kOpByOp`, the walk takes no shortcut and records spans.
template <bool kOpByOp>
class Accountant {
 public:
  explicit Accountant(const WalkedRank& rank)
      : rank_(rank),
        kernel_end_(rank.kernel_ends.data()),
        cpu_(rank.start),
        slots_(rank.index.num_slots()) {
    for (const std::vector<AccountOp>& ops : rank.ops) skips_.emplace_back(ops.size());
    by_kind_.resize(all_kernel_rows().size());
    free(Stream::kCompute) = rank.late;
    for (std::size_t c = 0; c < rank.program.channels.size(); ++c)
      causes_[c] = cause_of(rank.program.channels[c]);
  }

  RankAccount run(double step_time) {
    const RoundCut& cut = rank_.cut;
    RankAccount before_round, at_cut;
    for (std::uint32_t position = 0; const CallIndex& call : rank_.index.calls()) {
      if (position == cut.position - cut.length) before_round = so_far(step_time);
      if (position++ == cut.position) at_cut = so_far(step_time);
      call_ = &call;
      const std::vector<AccountOp>& ops = rank_.ops[call.block];
      const AccountOp* const end = ops.data() + ops.size();
      for (const AccountOp* op = ops.data(); op != end; ++op) {
        if (!kOpByOp && (op->is_plain || op->stretch.num_ops > 0) && host_waits_.empty())
          op = take_shortcuts(op);
        visit(*op);
      }
    }
    charge_stretches();
    drain();
    RankAccount account = so_far(step_time);
    if (cut.rounds > 0) add_rounds(before_round, at_cut, cut.rounds, account);
    if (!std::ranges::is_sorted(spans_, {}, &Span::begin))
      std::ranges::stable_sort(spans_, {}, &Span::begin);
    account.spans = std::move(spans_);
    return account;
  }

 private:
  /// Returns the account of the calls so far, with the rest of the step as its tail.
  RankAccount so_far(double step_time) {
    charge_stretches();
    time_.tail = Seconds(step_time + rank_.late - free(Stream::kCompute));
    return {.time = time_,
            .compute_by_kind = by_kind_,
            .work = work_,
            .unmeasured_sigma = unmeasured_sigma_,
            .cpu_work = Seconds(cpu_ - rank_.start - cpu_blocked_),
            .spans = {}};
  }

  /// Channels with one key share a line.
  Cause cause_of(const ChannelRow& channel) {
    std::size_t line = 0;
    while (line < time_.waits.size() && time_.waits[line].key != channel.report_key) ++line;
    if (line == time_.waits.size())
      time_.waits.push_back({.key = channel.report_key,
                             .is_messages = channel.kind != ChannelKind::kGroup,
                             .joins_stages = channel.joins_stages,
                             .time = {},
                             .moving = {}});
    return static_cast<Cause>(line + 1);
  }

  Activity& last(Stream stream) { return last_[static_cast<int>(stream)]; }
  double& free(Stream stream) { return last(stream).end; }

  [[gnu::always_inline]] std::uint32_t awaited_slot(std::uint32_t wait) const {
    const BlockIndex::Wait& entry = rank_.index.block(call_->block).waits[wait];
    return entry.signal != kNone ? call_->first_signal + entry.signal
                                 : rank_.index.earlier_slot(*call_, entry.before);
  }

  void visit(const AccountOp& op) {
    cpu_ += op.issue;
    using enum AccountOp::Kind;
    switch (op.kind) {
      case kIssue:
        break;
      case kOrder:
        perform<kOrder>(op);
        break;
      case kKernel:
        perform<kKernel>(op);
        break;
      case kPacedKernel:
        perform<kPacedKernel>(op);
        break;
      case kHostCopy:
        perform<kHostCopy>(op);
        break;
      case kOwnTransfer:
        perform<kOwnTransfer>(op);
        break;
      case kMeeting:
        perform<kMeeting>(op);
        break;
    }
    if (op.host_waits) wait_on_host(op.stream);
  }

  void wait_on_host(Stream stream) {
    const Activity& awaited = last(stream);
    if (awaited.end <= cpu_) return;
    host_waits_.push_back({cpu_, awaited});
    cpu_blocked_ += awaited.end - cpu_;
    cpu_ = awaited.end;
  }

  /// Passes the stretches and plain kernels from `op` on. Returns the kernel that follows them.
  [[gnu::noinline]] const AccountOp* take_shortcuts(const AccountOp* op) {
    double cpu = cpu_, now = free(Stream::kCompute);
    const AccountOp* const first = op;
    for (;;) {
      const KernelStretch& stretch = op->stretch;
      if (stretch.num_ops > 0 && cpu + stretch.lead < now && free(stretch.stream) <= now) {
        last(stretch.stream) = {.begin = now + stretch.last_begin,
                                .moving = now + stretch.last_begin,
                                .end = now + stretch.last_end,
                                .cause = causes_[static_cast<std::size_t>(stretch.last_channel)]};
        cpu += stretch.issue;
        now += stretch.duration;
        const auto skips = skips_[call_->block].begin() + (op - rank_.ops[call_->block].data());
        ++skips[0];
        --skips[stretch.num_ops];
        op += stretch.num_ops;
      } else if (op->is_plain) {
        cpu += op->issue;
        if (cpu > now) time_.wait_host += Seconds(cpu - std::exchange(now, cpu));
        const double begin = now;
        now = op->kind == AccountOp::Kind::kKernel ? now + op->duration : *kernel_end_++;
        charge_kernel(*op++, now - begin);
      } else {
        break;
      }
    }
    if (op != first) last(Stream::kCompute) = {.end = now};
    cpu_ = cpu;
    return op;
  }

  /// Charges each op once for all the calls in which a stretch has passed it.
  void charge_stretches() {
    for (BlockId block = 0; block < skips_.size(); ++block) {
      double times = 0;
      for (auto change = skips_[block].begin(); const AccountOp& op : rank_.ops[block]) {
        times += std::exchange(*change++, 0);
        if (times == 0) continue;
        if (op.is_kernel())
          charge_kernel(op, op.duration, times);
        else
          charge(0, times * op.exposed, {.cause = causes_[static_cast<std::size_t>(op.channel)]});
      }
    }
  }

  template <AccountOp::Kind kKind>
  [[gnu::always_inline]] void perform(const AccountOp& op) {
    Activity activity;
    activity.begin = std::max(free(op.stream), cpu_);
    const Activity* released_by = nullptr;
    for (std::uint32_t i = 0; i < op.num_waits; ++i) {
      const std::uint32_t slot = awaited_slot(op.first_wait + i);
      if (slot == kNone || slots_[slot].end <= activity.begin) continue;
      activity.begin = slots_[slot].end;
      released_by = &slots_[slot];
    }
    activity.began_at_issue = !released_by && activity.begin > free(op.stream);
    activity.held_by = released_by ? released_by->cause : last(op.stream).cause;
    if (op.stream == Stream::kCompute)
      charge_idle(free(Stream::kCompute), activity.begin, released_by);
    constexpr bool kTakesTime = kKind != AccountOp::Kind::kOrder;
    if (kTakesTime)
      finish<kKind>(op, activity);
    else
      pass_on(released_by, op.stream, activity);
    if (op.stream == Stream::kCompute) {
      if (op.is_kernel())
        charge_kernel(op, activity.end - activity.begin);
      else if (kTakesTime)
        charge(activity.begin, activity.end, activity);
      host_waits_.clear();
    } else if (kKind == AccountOp::Kind::kKernel) {
      side_kernels_.emplace(activity.begin, &op);
    }
    if (op.signal != kNone) slots_[call_->first_signal + op.signal] = activity;
    last(op.stream) = activity;
    if (kOpByOp && kTakesTime) add_span(op, activity);
  }

  void add_span(const AccountOp& op, const Activity& activity) {
    spans_.push_back({.rank = 0,
                      .call = static_cast<std::uint32_t>(call_ - rank_.index.calls().data()),
                      .op = op.position,
                      .begin = Seconds(activity.begin),
                      .end = Seconds(activity.end)});
  }

  /// An op that takes no time is nobody's cause: whoever waits for it waits for what held it up.
  void pass_on(const Activity* released_by, Stream stream, Activity& activity) {
    const double begin = activity.begin;
    if (!activity.began_at_issue) activity = released_by ? *released_by : last(stream);
    activity.end = begin;
  }

  /// Fills in what follows from the begin.
  template <AccountOp::Kind kKind>
  void finish(const AccountOp& op, Activity& activity) {
    using enum AccountOp::Kind;
    activity.moving = activity.begin;
    activity.end = kKind == kPacedKernel ? *kernel_end_++ : activity.begin + op.duration;
    // Who waits for a copy waits for the host.
    if (kKind != kOwnTransfer && kKind != kMeeting) return;
    activity.cause = causes_[static_cast<std::size_t>(op.channel)];
    if (kKind != kMeeting) return;
    const Meeting& meeting = rank_.meetings.meeting(
        rank_.meetings.id_of(rank_.channels.at(rank_.rank_class, op.channel),
                             rank_.index.earlier_uses(*call_, op.place) + op.ordinal));
    activity.moving = meeting.start;
    activity.end = meeting.end;
  }

  void charge_kernel(const AccountOp& op, double seconds, double times = 1) {
    const Seconds duration(times * seconds);
    time_.compute += duration;
    work_ += Seconds(times * op.duration);
    by_kind_[static_cast<std::size_t>(op.kernel)] += duration;
    unmeasured_sigma_ += duration * op.unmeasured_sigma;
  }

  /// The compute stream was idle from `from` to `to`, when `released_by` ended (null: the CPU
  /// issued).
  [[gnu::always_inline]] void charge_idle(double from, double to, const Activity* released_by) {
    if (to <= from) return;
    if (!released_by) return charge_host(from, to);
    const double began = std::clamp(released_by->begin, from, to);
    if (released_by->began_at_issue)
      charge_host(from, began);
    else
      charge(from, began, {.moving = began, .cause = released_by->held_by});
    charge(began, to, *released_by);
  }

  /// The CPU was late, perhaps because it had to wait itself.
  void charge_host(double from, double to) {
    for (const CpuWait& wait : host_waits_) {
      const double begin = std::clamp(wait.from, from, to);
      const double end = std::clamp(wait.awaited.end, begin, to);
      time_.wait_host += Seconds(begin - from);
      charge(begin, end, wait.awaited);
      from = end;
    }
    time_.wait_host += Seconds(to - from);
  }

  void charge(double from, double to, const Activity& activity) {
    if (activity.cause == kHost) return charge_side_kernels(from, to);
    ChannelWait& wait = time_.waits[activity.cause - 1u];
    wait.time += Seconds(to - from);
    if (wait.joins_stages) wait.moving += Seconds(to - std::clamp(activity.moving, from, to));
  }

  /// Charges a wait for an op that is no transfer to the kernels that run on other streams
  /// meanwhile, and the rest to the host. Waits are charged in the order of time.
  void charge_side_kernels(double from, double to) {
    for (auto next = side_kernels_.begin(); next != side_kernels_.end() && next->first < to;) {
      const AccountOp& op = *next->second;
      const double begin = std::max(from, next->first), end = next->first + op.duration;
      if (const double until = std::min(end, to); until > begin) {
        time_.wait_host += Seconds(begin - from);
        charge_kernel(op, op.duration, (until - begin) / op.duration);
        from = until;
      }
      next = end <= to ? side_kernels_.erase(next) : std::next(next);
    }
    time_.wait_host += Seconds(to - from);
  }

  /// After the last kernel the rank's other streams and its CPU come to an end, one after the
  /// other.
  void drain() {
    std::vector<const Activity*> ends;
    for (const Activity& activity : last_) ends.push_back(&activity);
    std::stable_sort(ends.begin(), ends.end(),
                     [](const Activity* a, const Activity* b) { return a->end < b->end; });
    double from = free(Stream::kCompute);
    for (const Activity* activity : ends) {
      charge_idle(from, activity->end, activity);
      from = std::max(from, activity->end);
    }
    charge_idle(from, cpu_, nullptr);
    free(Stream::kCompute) = std::max(from, cpu_);
  }

  struct CpuWait {
    double from = 0;
    Activity awaited;
  };

  const WalkedRank& rank_;
  const CallIndex* call_ = nullptr;
  const double* kernel_end_;  // the next of WalkedRank::kernel_ends
  double cpu_, cpu_blocked_ = 0;
  std::array<Activity, kMaxStreams> last_;    // by stream
  std::array<Cause, kMaxChannels> causes_{};  // by channel
  std::vector<Activity> slots_;
  std::vector<CpuWait> host_waits_;  // since the last op of the compute stream
  // The kernels of other streams than the compute stream, by begin. Plans have none.
  std::multimap<double, const AccountOp*> side_kernels_;
  // By block and op: the passed stretches that began there, minus those that ended before it.
  std::vector<std::vector<std::int32_t>> skips_;
  TimeByCause time_;
  std::vector<Seconds> by_kind_;
  Seconds work_, unmeasured_sigma_;
  std::vector<Span> spans_;
};

}  // namespace

std::vector<std::vector<AccountOp>> account_ops(const Program& program, const ProgramIndex& index,
                                                const ProgramCosts& costs, const RankTiming& timing,
                                                const Overlap& overlap) {
  std::vector<std::vector<AccountOp>> blocks(program.blocks.size());
  for (BlockId block = 0; block < blocks.size(); ++block) {
    const std::vector<Op>& ops = program.blocks[block].ops;
    blocks[block].reserve(ops.size());
    for (std::uint32_t position = 0; position < ops.size(); ++position) {
      const Op& op = ops[position];
      const OpCost& cost = costs.at(block, position);
      const BlockIndex::OpIndex& place = index.block(block).ops[position];
      AccountOp entry{
          .issue = cost.issue,
          .duration = cost.duration,
          .unmeasured_sigma = cost.unmeasured_sigma,
          .position = position,
          .first_wait = place.first_wait,
          .num_waits = static_cast<std::uint32_t>(op.waits_for.size()),
          .signal = place.signal,
          .ordinal = place.ordinal,
          .kind = kind_of(op, timing, overlap.may_slow(block, position)),
          .stream = op.stream,
          .host_waits = std::holds_alternative<HostWait>(op.what),
      };
      if (entry.kind == AccountOp::Kind::kIssue && entry.issue == 0 && !entry.host_waits) continue;
      if (place.channel) entry.channel = *place.channel;
      entry.place = index.block(block).place[static_cast<std::size_t>(entry.channel)];
      if (entry.kind == AccountOp::Kind::kOwnTransfer)
        entry.duration = timing.local_time(entry.channel, cost.transfer);
      if (const auto* compute = std::get_if<Compute>(&op.what)) {
        entry.kernel = compute->kernel.kind;
        entry.duration *= timing.slowdown;
      }
      blocks[block].push_back(entry);
    }
    StretchFinder(index.block(block), blocks[block]).run();
  }
  return blocks;
}

RankAccount attribute(const WalkedRank& rank, double step_time) {
  return Accountant<false>(rank).run(step_time);
}

RankAccount attribute_op_by_op(const WalkedRank& rank, double step_time) {
  return Accountant<true>(rank).run(step_time);
}

}  // namespace stepcast
