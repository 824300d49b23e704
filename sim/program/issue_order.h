// Computes the happens-before order of a program's ops. It uses vector clocks, each of which holds
// the number of finished ops on every stream.
//
// A program is a list of calls, and each call executes a block (a reusable sequence of ops). Each
// block is analyzed only once. For each op, its BlockOrder records which ops of the same call have
// finished, and which clocks from before the call it inherits. IssueOrder then steps through the
// calls and maintains those clocks.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <iterator>
#include <numeric>
#include <span>
#include <utility>
#include <vector>

#include "sim/program/instances.h"
#include "sim/program/program.h"
#include "sim/program/stream_order.h"

namespace stepcast {

/// The set of ops that are guaranteed to have finished by a given point in one call (execution) of
/// a block.
template <int kStreams>
struct Past {
  StreamClock<kStreams> ended;  ///< the number of finished ops of this call, per stream
  /// A bit mask of streams. A stream's bit is set if all ops that earlier calls issued on that
  /// stream have finished.
  std::uint32_t whole = 0;
  /// Identifies the finished ops of earlier calls. It indexes a set of vector clocks in
  /// BlockOrder::known, and the elementwise maximum of those clocks counts the finished ops.
  std::uint32_t known = 0;

  /// Returns whether the `number`-th op that this call issues on `stream`, counted from 1, has
  /// finished.
  bool has(Stream stream, std::uint32_t number) const {
    return is_whole(stream) && ended[stream] >= number;
  }
  bool is_whole(Stream stream) const { return whole >> static_cast<unsigned>(stream) & 1; }
};

/// Interns sorted sets of vector clock indices: each distinct set gets a consecutive ID.
class ClockSets {
 public:
  ClockSets() = default;
  /// Creates the single-element sets {0} to {clocks - 1}. Set {i} has the ID i.
  explicit ClockSets(std::uint32_t clocks)
      : singles_(clocks), members_(clocks), begin_(clocks + 1) {
    std::iota(members_.begin(), members_.end(), 0);
    std::iota(begin_.begin(), begin_.end(), 0);
  }

  std::span<const std::uint32_t> operator[](std::uint32_t set) const {
    return {members_.data() + begin_[set], members_.data() + begin_[set + 1]};
  }
  /// Returns the ID of the sorted set `members`, and adds the set if it is new. Do not pass one of
  /// the single-element sets that the constructor created: they are not searched, so the set would
  /// get a second ID.
  std::uint32_t number_of(std::span<const std::uint32_t> members) {
    const auto count = static_cast<std::uint32_t>(begin_.size() - 1);
    for (std::uint32_t set = count; set-- > singles_;)
      if (std::ranges::equal((*this)[set], members)) return set;
    members_.insert(members_.end(), members.begin(), members.end());
    begin_.push_back(static_cast<std::uint32_t>(members_.size()));
    return count;
  }

 private:
  std::uint32_t singles_ = 0;
  std::vector<std::uint32_t> members_;
  std::vector<std::uint32_t> begin_;  // each set's offset in `members_`, and then the total size
};

template <int kStreams>
struct BlockOrder {
  struct OpPlace {
    std::uint32_t past = 0;    ///< index in `pasts` of the ops that finish before this op starts
    std::uint32_t number = 0;  ///< 1-based position among the block's ops on its stream
  };
  struct Signal {
    EventId event = 0;
    Past<kStreams> reached;
  };

  std::vector<OpPlace> ops;  ///< one entry per op of the block, in order
  std::vector<Past<kStreams>> pasts;
  /// The sets of vector clocks from before the call that this block's ops depend on. The clocks are
  /// numbered as follows: one for each stream, then kHost for the CPU, then one for each event in
  /// `awaited`.
  ClockSets known;
  /// The events that an earlier call must signal, because the block waits for them without having
  /// signaled them itself.
  std::vector<EventId> awaited;
  /// The block's last signal of each event, for the events that other calls wait for.
  std::vector<Signal> signals;
  /// The ops that are known to have finished at the end of the block, as seen by each stream and,
  /// at index kHost, by the CPU.
  std::array<Past<kStreams>, kStreams + 1> left;
  /// Indices of the entries of `left` that the block changes.
  std::vector<std::uint32_t> held_back;
  StreamClock<kStreams> issued;

  /// The index of the CPU's vector clock, which follows the streams' clocks. It counts the ops that
  /// the CPU has waited for. Those ops happen before every later op on any stream.
  static constexpr std::uint32_t kHost = kStreams;

  const Past<kStreams>& before(std::uint32_t op) const { return pasts[ops[op].past]; }
};

/// Computes the happens-before order (BlockOrder) of the ops in one block, a reusable sequence of
/// kernels and collectives. It visits the ops one by one.
template <int kStreams>
class BlockOrderFinder {
 public:
  explicit BlockOrderFinder(const Program& program) : signal_of_(program.events.size(), kNone) {}

  BlockOrder<kStreams> run(const Block& block) {
    order_ = {};
    order_.ops.reserve(block.ops.size());
    order_.known = ClockSets(kHost + 1);
    for (std::uint32_t s = 0; s <= kHost; ++s) order_.left[s].known = s;
    past_of_.fill(kNone);
    for (const Op& op : block.ops) issue(op);
    for (const auto& signal : order_.signals) signal_of_[signal.event] = kNone;
    for (std::uint32_t s = 0; s <= kHost; ++s)
      if (order_.left[s].whole != 0 || order_.left[s].known != s) order_.held_back.push_back(s);
    return std::move(order_);
  }

 private:
  using Clock = Past<kStreams>;
  static constexpr std::uint32_t kHost = BlockOrder<kStreams>::kHost;

  void issue(const Op& op) {
    const auto stream = static_cast<std::size_t>(op.stream);
    for (const EventId event : op.waits_for) {
      join(order_.left[stream], reached(event));
      past_of_[stream] = kNone;
    }
    const std::uint32_t number = ++order_.issued[op.stream];
    if (past_of_[stream] == kNone) {
      past_of_[stream] = static_cast<std::uint32_t>(order_.pasts.size());
      order_.pasts.push_back(now(op.stream));
    }
    order_.ops.push_back({.past = past_of_[stream], .number = number});
    if (std::holds_alternative<HostWait>(op.what)) {
      join(order_.left[kHost], drained(op.stream));
      past_of_.fill(kNone);
    }
    if (op.signals != kNone) signal(op.signals, drained(op.stream));
  }

  /// Returns the ops that are known to have finished when the next op of `stream` starts.
  Clock now(Stream stream) {
    Clock clock = order_.left[static_cast<std::size_t>(stream)];
    join(clock, order_.left[kHost]);
    return clock;
  }
  /// Returns the ops that are known to have finished when the last op issued so far on `stream`
  /// completes.
  Clock drained(Stream stream) {
    Clock clock = now(stream);
    clock.whole |= 1u << static_cast<unsigned>(stream);
    clock.ended[stream] = order_.issued[stream];
    return clock;
  }

  void signal(EventId event, const Clock& reached) {
    if (signal_of_[event] == kNone) {
      signal_of_[event] = static_cast<std::uint32_t>(order_.signals.size());
      order_.signals.push_back({.event = event, .reached = reached});
    } else {
      order_.signals[signal_of_[event]].reached = reached;
    }
  }

  Clock reached(EventId event) {
    if (signal_of_[event] != kNone) return order_.signals[signal_of_[event]].reached;
    const auto found = std::find(order_.awaited.begin(), order_.awaited.end(), event);
    const auto index = static_cast<std::uint32_t>(found - order_.awaited.begin());
    if (found == order_.awaited.end()) order_.awaited.push_back(event);
    Clock clock;
    clock.known = order_.known.number_of(std::array{kHost + 1 + index});
    return clock;
  }

  void join(Clock& clock, const Clock& other) {
    clock.ended.join(other.ended);
    clock.whole |= other.whole;
    clock.known = joined(clock.known, other.known);
  }

  std::uint32_t joined(std::uint32_t a, std::uint32_t b) {
    if (a == b || std::ranges::includes(order_.known[a], order_.known[b])) return a;
    both_.clear();
    std::ranges::set_union(order_.known[a], order_.known[b], std::back_inserter(both_));
    return order_.known.number_of(both_);
  }

  BlockOrder<kStreams> order_;
  std::vector<std::uint32_t> both_;  // scratch space of joined()
  /// For each stream, a cache of the ops that have finished when its next op starts, as an index
  /// into `order_.pasts`. It is kNone if a wait has made the entry stale.
  std::array<std::uint32_t, kStreams> past_of_{};
  std::vector<std::uint32_t> signal_of_;  // each event's index in order_.signals, or kNone
};

/// The happens-before order of the ops within each block of a program. A block is a reusable
/// sequence of ops. A block that is never executed has an empty entry in `blocks`.
template <int kStreams>
struct ProgramOrder {
  ProgramOrder(const Program& program, const std::vector<std::uint8_t>& is_called) {
    BlockOrderFinder<kStreams> finder(program);
    blocks.reserve(program.blocks.size());
    for (BlockId id = 0; id < program.blocks.size(); ++id)
      blocks.push_back(is_called[id] ? finder.run(program.blocks[id]) : BlockOrder<kStreams>());
    event_of.resize(program.events.size(), kNone);
    for (BlockOrder<kStreams>& block : blocks)
      for (const EventId event : block.awaited)
        if (event_of[event] == kNone) {
          event_of[event] = static_cast<std::uint32_t>(awaited.size());
          awaited.push_back({program.events[event].scope});
        }
    for (BlockOrder<kStreams>& block : blocks) {
      std::erase_if(block.signals,
                    [&](const auto& signal) { return event_of[signal.event] == kNone; });
    }
  }

  struct Awaited {
    Scope scope{};
  };
  std::vector<BlockOrder<kStreams>> blocks;
  /// The events that one call signals and a later call waits for.
  std::vector<Awaited> awaited;
  std::vector<std::uint32_t> event_of;  ///< each event's index in `awaited`, or kNone
};

/// Tracks which ops have finished while the caller steps through a program's calls in issue order.
/// For each call, invoke enter(), then any of the query methods, then leave(). An op's position is
/// its 1-based index on its stream, counted over the whole training step.
template <int kStreams>
class IssueOrder {
 public:
  using Clock = StreamClock<kStreams>;

  /// Creates a tracker of finished ops, positioned at the start of a step. Keeps a reference to
  /// `order`.
  IssueOrder(const ProgramOrder<kStreams>& order, std::uint32_t num_microbatches) {
    const InstanceIndex events(order.awaited, num_microbatches);
    clocks_.resize(kFirstEvent + events.size());
    is_signalled_.resize(clocks_.size());
    const auto place_of = [&](EventId event) {
      const std::size_t first = events(order.event_of[event], 0);
      return Place{kFirstEvent + first, events(order.event_of[event], 1) - first};
    };
    effects_.reserve(order.blocks.size());
    for (const BlockOrder<kStreams>& block : order.blocks) {
      effects_.push_back(effect_of(block, place_of));
      merged_.resize(std::max(merged_.size(), effects_.back().updates.size()));
    }
  }

  void enter(const Call& call) {
    effect_ = &effects_[call.block];
    microbatch_ = call.microbatch;
  }
  /// Returns whether earlier calls have signaled every event that the current call needs from them.
  bool finds_signals() {
    for (const Place& event : effect_->awaited)
      if (!is_signalled_[event.at(microbatch_)]) return false;
    return true;
  }

  /// Returns how many ops of `stream`, counted from the start of the training step, have finished
  /// at the point `past` of the current call.
  std::uint32_t ended(const Past<kStreams>& past, Stream stream) const {
    if (past.is_whole(stream)) return position(stream, past.ended[stream]);
    std::uint32_t ended = 0;
    for (const std::uint32_t source : block().known[past.known])
      ended = std::max(ended, clock_of(source)[stream]);
    return ended;
  }
  Clock ended(const Past<kStreams>& past) const {
    Clock clock;
    for (const std::uint32_t source : block().known[past.known]) clock.join(clock_of(source));
    return OwnOps(past).added_to(clock, issued_);
  }
  /// Converts `number`, an op's 1-based index on `stream` within the current call, to its position
  /// within the whole training step.
  std::uint32_t position(Stream stream, std::uint32_t number) const {
    return issued_[stream] + number;
  }
  const BlockOrder<kStreams>& block() const { return *effect_->block; }

  [[gnu::flatten]] void leave() {
    Clock* const clocks = clocks_.data();
    const std::size_t microbatch = microbatch_;
    const Clock issued = issued_;
    // Compute all merges before updating any clock, because the merges must read the clock values
    // from before the call.
    Clock* merged = merged_.data();
    for (const std::vector<Place>& sources : effect_->merges) {
      Clock clock = clocks[sources.front().at(microbatch)];
      for (auto source = sources.begin(); ++source != sources.end();)
        clock.join(clocks[source->at(microbatch)]);
      *merged++ = clock;
    }
    for (const Update& update : effect_->updates) {
      const std::size_t target = update.target.at(microbatch);
      clocks[target] = update.own.added_to(merged_[update.merge], issued);
      is_signalled_[target] = 1;
    }
    // Make a local copy, so that the compiler knows that it does not alias `issued_` in the loop.
    const Clock more = block().issued;
#pragma GCC unroll 5
    for (int s = 0; s < kStreams; ++s) issued_.ended[s] = issued.ended[s] + more.ended[s];
  }

 private:
  static constexpr std::size_t kFirstEvent = kStreams + 1;

  /// Locates a clock in `clocks_`. `stride` is nonzero for an event that has a separate clock for
  /// each microbatch.
  struct Place {
    std::size_t first = 0, stride = 0;
    std::size_t at(std::size_t microbatch) const { return first + stride * microbatch; }
  };
  /// The finished ops of the current call, stored as per-stream counts and masks so that added_to()
  /// compiles to a few SIMD instructions.
  struct OwnOps {
    explicit OwnOps(const Past<kStreams>& past) : count(past.ended) {
      for (int s = 0; s < kStreams; ++s)
        mask.ended[s] = past.is_whole(static_cast<Stream>(s)) ? ~0u : 0;
    }
    Clock added_to(Clock clock, const Clock& issued) const {
#pragma GCC unroll 5
      for (int s = 0; s < kStreams; ++s)
        clock.ended[s] ^= (clock.ended[s] ^ (issued.ended[s] + count.ended[s])) & mask.ended[s];
      return clock;
    }
    Clock count, mask;
  };
  struct Update {
    Place target;
    std::size_t merge = 0;  ///< index into Effect::merges
    OwnOps own;
  };
  /// Describes how one execution of a block updates the vector clocks. It is precomputed for each
  /// block.
  struct Effect {
    const BlockOrder<kStreams>* block = nullptr;
    /// The clocks of the events that the block waits for and that earlier calls must signal.
    std::vector<Place> awaited = {};
    /// The sets of clocks to combine by taking their elementwise maximum.
    std::vector<std::vector<Place>> merges = {};
    std::vector<Update> updates = {};

    /// Returns the position in `clocks_` of the vector clock `source`. A block numbers its clocks
    /// locally: first the streams, then the CPU, then the events that it waits for.
    Place place_of(std::uint32_t source) const {
      return source < kFirstEvent ? Place{source, 0} : awaited[source - kFirstEvent];
    }
  };

  static Effect effect_of(const BlockOrder<kStreams>& block, auto place_of) {
    Effect effect{.block = &block};
    for (const EventId event : block.awaited) effect.awaited.push_back(place_of(event));
    std::vector<std::uint32_t> sets;  // each merge's index in BlockOrder::known
    const auto update = [&](Place target, const Past<kStreams>& past) {
      const auto merge =
          static_cast<std::size_t>(std::ranges::find(sets, past.known) - sets.begin());
      if (merge == sets.size()) sets.push_back(past.known);
      effect.updates.push_back({target, merge, OwnOps(past)});
    };
    effect.updates.reserve(block.signals.size() + block.held_back.size());
    for (const auto& signal : block.signals) update(place_of(signal.event), signal.reached);
    for (const std::uint32_t clock : block.held_back) update({clock, 0}, block.left[clock]);
    for (const std::uint32_t set : sets)
      std::ranges::transform(block.known[set],
                             effect.merges.emplace_back(block.known[set].size()).begin(),
                             [&](std::uint32_t source) { return effect.place_of(source); });
    return effect;
  }

  const Clock& clock_of(std::uint32_t source) const {
    return clocks_[effect_->place_of(source).at(microbatch_)];
  }

  std::vector<Effect> effects_;  // indexed by block
  /// The vector clocks at the start of the current call: one for each stream, one for the CPU, and
  /// one for each event. An event that is specific to a microbatch has one clock per microbatch.
  std::vector<Clock> clocks_;
  // Whether each entry of `clocks_` has been set. The flags are not bytes, because a byte store may
  // alias any member and would hinder optimization.
  std::vector<std::uint16_t> is_signalled_;
  std::vector<Clock> merged_;  // scratch space of leave()
  Clock issued_;
  const Effect* effect_ = nullptr;
  std::uint32_t microbatch_ = 0;
};

}  // namespace stepcast
