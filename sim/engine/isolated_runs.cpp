#include "sim/engine/isolated_runs.h"

#include <algorithm>
#include <bitset>
#include <numeric>
#include <ranges>
#include <utility>

#include "sim/engine/compile.h"

namespace stepcast {
namespace {

/// A run costs two events, and saves about three for each meeting.
constexpr int kLeastMeetings = 2;
constexpr std::size_t kMostSideStreams = 4;

using Streams = std::bitset<kMaxStreams>;

/// Returns the streams on which the first op of some block waits for no op of that block, and so
/// may directly follow the last op of an earlier call.
Streams ungated_streams(const Program& program, const ProgramIndex& index) {
  Streams ungated;
  for (BlockId id = 0; id < program.blocks.size(); ++id) {
    const BlockIndex& block = index.block(id);
    Streams seen;
    for (const auto& [op, place] : std::views::zip(program.blocks[id].ops, block.ops)) {
      const auto stream = static_cast<std::size_t>(op.stream);
      if (!place.channel || seen[stream]) continue;
      seen[stream] = true;
      if (std::ranges::all_of(std::span(block.waits).subspan(place.first_wait, op.waits_for.size()),
                              [](const BlockIndex::Wait& wait) { return wait.signal == kNone; }))
        ungated[stream] = true;
    }
  }
  return ungated;
}

class RunFinder {
 public:
  RunFinder(const Program& program, BlockId block, const ProgramIndex& index,
            const ProgramCosts& costs, const RankTiming& timing, const Overlap& overlap,
            Streams ungated, std::vector<IsolatedRun>& runs)
      : ops_(program.blocks[block].ops),
        block_(block),
        index_(index.block(block)),
        costs_(costs),
        timing_(timing),
        overlap_(overlap),
        signals_(index_.num_signals),
        last_released_(ops_.size()),
        runs_(runs) {
    std::array<std::uint32_t, kMaxStreams> latest{};  // position, by stream
    for (std::uint32_t position = 0; position < ops_.size(); ++position) {
      const Op& op = ops_[position];
      if (op.signals != kNone) signals_[index_.ops[position].signal].position = position;
      if (op.stream == Stream::kCompute || !orders_streams(op)) continue;
      const std::uint32_t before =
          std::exchange(latest[static_cast<std::size_t>(op.stream)], position);
      bool follows_directly = before > 0;
      for (const BlockIndex::Wait& wait : waits_of(position)) {
        if (wait.signal == kNone) continue;
        last_released_[signals_[wait.signal].position] = position;
        follows_directly &= signals_[wait.signal].position <= before;
      }
      if (follows_directly) last_released_[before] = position;
    }
    for (const BlockIndex::Signal& last : index_.last_signals)
      last_released_[signals_[last.signal].position] = kNone;
    for (std::size_t stream = 0; stream < latest.size(); ++stream)
      if (ungated[stream] && latest[stream] > 0) last_released_[latest[stream]] = kNone;
  }

  /// Appends the block's runs.
  void run() {
    double cpu = 0;
    for (std::uint32_t position = 0; position < ops_.size(); ++position) {
      cpu += costs_.at(block_, position).issue;
      if (std::holds_alternative<HostWait>(ops_[position].what)) {
        end_run();
        cpu = 0;
      } else if (orders_streams(ops_[position]) && !add(position, cpu)) {
        end_run();
        add(position, cpu);
      }
    }
    end_run();
  }

 private:
  /// A number of transfers for each of the open run's other streams than the compute stream.
  using Counts = std::array<std::uint32_t, kMostSideStreams>;
  struct Signal {
    std::uint32_t position = 0;
    std::uint32_t entry = 0;  // valid if its op is in the open run
  };
  struct Entry {
    IsolatedOp op;
    Counts ended{};           // the transfers that have certainly ended when this op ends
    std::uint32_t after = 0;  // the entry of the last kernel that it is or depends on
    double least_end = 0;
  };
  struct Side {
    Stream stream{};
    ChannelSet channels = kNoChannels;
    std::uint32_t last = kNone;  // entry
  };
  /// The open run as it is up to a kernel at which it could end.
  struct Ending {
    std::uint32_t entry = 0, position = 0;
    int meetings = 0;
    ChannelSet rivals = kNoChannels;
  };

  std::span<const BlockIndex::Wait> waits_of(std::uint32_t position) const {
    return std::span(index_.waits)
        .subspan(index_.ops[position].first_wait, ops_[position].waits_for.size());
  }

  void follow(std::uint32_t earlier, Entry& entry) const {
    const Entry& before = entries_[earlier];
    for (std::size_t side = 0; side < kMostSideStreams; ++side)
      entry.ended[side] = std::max(entry.ended[side], before.ended[side]);
    entry.after = std::max(entry.after, before.after);
    entry.least_end = std::max(entry.least_end, before.least_end);
  }

  /// Returns false if the op waits for something outside the open run.
  bool add_waits(std::uint32_t position, Entry& entry) const {
    std::size_t count = 0;
    for (const BlockIndex::Wait& wait : waits_of(position)) {
      if (wait.signal == kNone) return false;
      const Signal& signal = signals_[wait.signal];
      if (ops_[signal.position].stream == entry.op.stream) continue;
      if (signal.position < first_ || count == entry.op.waits.size()) return false;
      entry.op.waits[count++] = wait.signal;
      follow(signal.entry, entry);
    }
    return true;
  }

  /// Appends an op to the open run, or begins a run with it. Returns false if it cannot join.
  bool add(std::uint32_t position, double cpu) {
    const BlockIndex::OpIndex& place = index_.ops[position];
    Entry entry{.op = {.issue = cpu, .signal = place.signal, .stream = ops_[position].stream}};
    const bool is_kernel = entry.op.stream == Stream::kCompute;
    if (is_kernel == place.channel.has_value()) return false;
    if (entries_.empty() ? !is_kernel : !add_waits(position, entry)) return false;
    const auto number = static_cast<std::uint32_t>(entries_.size());
    if (is_kernel)
      add_kernel(position, number, entry);
    else if (!add_transfer(position, number, entry))
      return false;
    entry.least_end += entry.op.duration;
    if (is_kernel && entry.ended == issued_ && reach_ < position)
      ending_ = {number, position, meetings_, rivals_};
    if (place.signal != kNone) signals_[place.signal].entry = number;
    reach_ = std::max(reach_, last_released_[position]);
    entries_.push_back(entry);
    return true;
  }

  void add_kernel(std::uint32_t position, std::uint32_t number, Entry& entry) {
    if (number == 0)
      first_ = position;
    else
      follow(last_kernel_, entry);
    entry.after = last_kernel_ = number;
    const OpCost& cost = costs_.at(block_, position);
    entry.op.duration = timing_.duration_of(ops_[position], cost);
    entry.op.memory_bound = cost.memory_bound;
    if (overlap_.may_slow(block_, position)) entry.op.kind = IsolatedOp::Kind::kPacedKernel;
  }

  bool add_transfer(std::uint32_t position, std::uint32_t number, Entry& entry) {
    IsolatedOp& op = entry.op;
    op.channel = *index_.ops[position].channel;
    const auto known =
        std::ranges::find(timing_.private_channels, op.channel, &PrivateChannel::channel);
    const bool is_local = timing_.is_local(op.channel);
    if (!is_local && known == timing_.private_channels.end()) return false;
    const ChannelSet rivals = is_local ? kNoChannels : known->rivals;
    const auto own = static_cast<std::size_t>(std::ranges::find(sides_, op.stream, &Side::stream) -
                                              sides_.begin());
    if (own < sides_.size())
      follow(sides_[own].last, entry);
    else if (own == kMostSideStreams || op.waits.front() == kNone)
      return false;  // Without a wait, it could begin before the run.
    for (std::size_t side = 0; side < sides_.size(); ++side)
      if ((sides_[side].channels & rivals) != kNoChannels && entry.ended[side] < issued_[side])
        return false;
    if (own == sides_.size()) sides_.push_back({.stream = op.stream});
    sides_[own].channels |= set_of(op.channel);
    sides_[own].last = number;
    entry.ended[own] = ++issued_[own];
    op.transfer = costs_.at(block_, position).transfer;
    op.duration =
        is_local ? timing_.local_time(op.channel, op.transfer) : known->times[op.transfer];
    if (is_local) return true;
    op.kind = IsolatedOp::Kind::kMeeting;
    op.ordinal = index_.ops[position].ordinal;
    op.place = index_.place[static_cast<std::size_t>(op.channel)];
    rivals_ |= rivals;
    ++meetings_;
    return true;
  }

  void end_run() {
    if (ending_.meetings >= kLeastMeetings) {
      std::vector<std::uint32_t> order(ending_.entry + 1);
      std::ranges::iota(order, 0U);
      std::ranges::stable_sort(order, {}, [&](std::uint32_t i) { return entries_[i].after; });
      IsolatedRun& found =
          runs_.emplace_back(IsolatedRun{.block = block_,
                                         .first = first_,
                                         .last = ending_.position,
                                         .rivals = ending_.rivals,
                                         .least_duration = entries_[ending_.entry].least_end});
      found.ops.reserve(order.size());
      for (const std::uint32_t i : order) found.ops.push_back(entries_[i].op);
    }
    entries_.clear();
    sides_.clear();
    issued_ = {};
    ending_ = {};
    reach_ = rivals_ = meetings_ = 0;
  }

  const std::vector<Op>& ops_;
  BlockId block_;
  const BlockIndex& index_;
  const ProgramCosts& costs_;
  const RankTiming& timing_;
  const Overlap& overlap_;
  std::vector<Signal> signals_;
  // By position: that of the last op off the compute stream that may begin when this one ends, or
  // kNone if a later call has one.
  std::vector<std::uint32_t> last_released_;
  std::vector<IsolatedRun>& runs_;

  // The open run.
  std::vector<Entry> entries_;
  std::vector<Side> sides_;
  Counts issued_{};
  std::uint32_t first_ = 0, last_kernel_ = 0;
  std::uint32_t reach_ = 0;  // the greatest `last_released_` of its ops
  ChannelSet rivals_ = kNoChannels;
  int meetings_ = 0;
  Ending ending_;
};

}  // namespace

std::vector<IsolatedRun> find_isolated_runs(const Program& program, const ProgramIndex& index,
                                            const ProgramCosts& costs, const RankTiming& timing,
                                            const Overlap& overlap) {
  std::vector<IsolatedRun> runs;
  if (timing.private_channels.empty()) return runs;
  const Streams ungated = ungated_streams(program, index);
  for (BlockId block = 0; block < program.blocks.size(); ++block) {
    std::uint32_t transfers = 0;
    for (const PrivateChannel& channel : timing.private_channels)
      transfers += index.block(block).uses[static_cast<std::size_t>(channel.channel)];
    if (transfers >= kLeastMeetings)
      RunFinder(program, block, index, costs, timing, overlap, ungated, runs).run();
  }
  return runs;
}

}  // namespace stepcast
