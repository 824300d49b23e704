#include "sim/program/verify_calls.h"

#include <algorithm>
#include <bit>
#include <map>
#include <memory>
#include <span>
#include <utility>

#include "sim/program/issue_order.h"
#include "sim/program/short_step.h"
#include "sim/program/written_columns.h"

namespace stepcast {
namespace {

/// One allocation, free, read or write of a buffer by an op.
struct BufferTouch {
  enum class Kind : std::uint8_t { kAlloc, kFree, kRead, kWrite };
  Kind kind{};
  Layout::Columns columns = {};  ///< the accessed columns; Columns{} is the whole buffer
  std::uint32_t op = 0;
  BufferId buffer = kNone;
};

/// Calls act(BufferTouch) for each buffer access of `op`, with all reads before the writes.
/// `position` is the op's index in its block.
template <typename Act>
void for_each_touch(const Op& op, std::uint32_t position, Act act) {
  using enum BufferTouch::Kind;
  const auto touch = [&](BufferTouch::Kind kind, BufferId buffer, const Layout::Columns& columns) {
    act(BufferTouch{.kind = kind, .columns = columns, .op = position, .buffer = buffer});
  };
  const auto part = [&](BufferTouch::Kind kind, const View& view) {
    if (view.buffer != kNone) touch(kind, view.buffer, view.layout.covered());
  };
  struct Visitor {
    decltype(touch)& of_all;
    decltype(part)& of_part;
    void operator()(const Compute& compute) const {
      for (const Operand& operand : compute.operands)
        if (operand.access != Access::kWrite || operand.add) of_part(kRead, operand.view);
      for (const Operand& operand : compute.operands)
        if (operand.access != Access::kRead) of_part(kWrite, operand.view);
    }
    void operator()(const Collective& collective) const {
      for (const CollectivePart& entry : collective.parts) of_part(kRead, entry.from);
      for (const CollectivePart& entry : collective.parts) of_part(kWrite, entry.to);
    }
    void operator()(const Send& send) const {
      if (send.buffer != kNone) of_all(kRead, send.buffer, {});
    }
    void operator()(const Recv& recv) const {
      if (recv.buffer != kNone) of_all(kWrite, recv.buffer, {});
    }
    void operator()(const HostCopy& copy) const {
      of_part(kRead, copy.from);
      of_part(kWrite, copy.to);
    }
    void operator()(const Alloc& alloc) const { of_all(kAlloc, alloc.buffer, {}); }
    void operator()(const Free& free) const { of_all(kFree, free.buffer, {}); }
    void operator()(const HostWait&) const {}
    void operator()(const HostWork&) const {}
  };
  std::visit(Visitor{touch, part}, op.what);
}

/// A visitor that returns whether an op accesses buffers exactly as `other` does. Both ops must
/// have the same type. It must compare every field that for_each_touch() reads.
struct SameTouches {
  const What& other;

  template <typename Kind>
  bool operator()(const Kind& op) const {
    return same(op, std::get<Kind>(other));
  }

 private:
  static bool same(const Compute& a, const Compute& b) {
    return std::ranges::equal(a.operands, b.operands, [](const Operand& x, const Operand& y) {
      return x.view == y.view && x.access == y.access && x.add == y.add;
    });
  }
  static bool same(const Collective& a, const Collective& b) {
    return std::ranges::equal(a.parts, b.parts, [](const auto& x, const auto& y) {
      return x.from == y.from && x.to == y.to;
    });
  }
  static bool same(const HostCopy& a, const HostCopy& b) {
    return a.from == b.from && a.to == b.to;
  }
  static bool same(const Send& a, const Send& b) { return a.buffer == b.buffer; }
  static bool same(const Recv& a, const Recv& b) { return a.buffer == b.buffer; }
  static bool same(const Alloc& a, const Alloc& b) { return a.buffer == b.buffer; }
  static bool same(const Free& a, const Free& b) { return a.buffer == b.buffer; }
  static bool same(const HostWait&, const HostWait&) { return true; }
  static bool same(const HostWork&, const HostWork&) { return true; }
};

/// Returns whether two programs agree in every field that CallsCheck uses.
bool have_same_accesses(const Program& first, const Program& second) {
  const auto same_buffer = [](const Buffer& a, const Buffer& b) {
    return a.scope == b.scope && a.resident == b.resident && a.at_start == b.at_start;
  };
  const auto same_op = [](const Op& a, const Op& b) {
    return a.stream == b.stream && a.signals == b.signals && a.waits_for == b.waits_for &&
           a.what.index() == b.what.index() && std::visit(SameTouches{b.what}, a.what);
  };
  return std::ranges::equal(first.buffers, second.buffers, same_buffer) &&
         std::ranges::equal(first.events, second.events, {}, &Event::scope, &Event::scope) &&
         std::ranges::equal(first.blocks, second.blocks, [&](const Block& a, const Block& b) {
           return std::ranges::equal(a.ops, b.ops, same_op);
         });
}

// ---- Buffer lifetimes: allocation, writes, reads and free ----

bool are_same(const Layout::Columns& a, const Layout::Columns& b) {
  return a.pitch == b.pitch && a.first == b.first && a.last == b.last;
}

struct LifeStep {
  BufferTouch::Kind kind{};
  Layout::Columns columns;
  bool operator==(const LifeStep& other) const {
    return kind == other.kind && are_same(columns, other.columns);
  }
};
/// One block's accesses to one buffer, in order. Redundant accesses are omitted: reads of columns
/// that were already read or written, and writes of columns that were already written.
using LifeSteps = std::vector<LifeStep>;

void add_step(LifeSteps& steps, const LifeStep& step) {
  const bool uses = step.kind == BufferTouch::Kind::kRead || step.kind == BufferTouch::Kind::kWrite;
  for (std::size_t i = steps.size(); uses && i-- > 0;) {
    if (steps[i].kind == BufferTouch::Kind::kAlloc || steps[i].kind == BufferTouch::Kind::kFree)
      break;
    const bool includes = are_same(steps[i].columns, step.columns) || steps[i].columns.whole();
    if (includes &&
        (steps[i].kind == BufferTouch::Kind::kWrite || step.kind == BufferTouch::Kind::kRead))
      return;
  }
  steps.push_back(step);
}

/// A state machine that checks buffer lifetimes. A state records whether a buffer is allocated and
/// which of its columns have been written. A block's list of accesses to the buffer is a
/// transition. Transitions are computed on first use and cached.
class Lives {
 public:
  using State = std::uint32_t;
  using List = std::uint32_t;
  static constexpr State kBroken = kNone;  ///< the state after an invalid access
  static constexpr State kDead = 0;

  Lives() { number_of({}); }

  List add(const LifeSteps& steps) {
    const auto found = std::find(lists_.begin(), lists_.end(), steps);
    const auto id = static_cast<List>(found - lists_.begin());
    if (found == lists_.end()) {
      lists_.push_back(steps);
      next_.emplace_back();
    }
    return id;
  }

  State resident(bool holds_something) {
    Life life{.alive = true, .written = {}};
    if (holds_something) life.written.add({});
    return number_of(life);
  }

  State next(List list, State state) {
    const std::vector<State>& known = next_[list];
    return state < known.size() && known[state] != kUnknown ? known[state] : find_next(list, state);
  }

 private:
  static constexpr State kUnknown = kNone - 1;
  struct Life {
    bool alive = false;
    WrittenColumns written;
    bool operator==(const Life&) const = default;
  };

  State number_of(const Life& life) {
    const auto found = std::find(states_.begin(), states_.end(), life);
    const auto id = static_cast<State>(found - states_.begin());
    if (found == states_.end()) states_.push_back(life);
    return id;
  }

  [[gnu::noinline]] State find_next(List list, State state) {
    if (next_[list].size() <= state) next_[list].resize(state + 1, kUnknown);
    return next_[list][state] = follow(lists_[list], states_[state]);
  }

  State follow(const LifeSteps& steps, Life life) {
    for (const LifeStep& step : steps) {
      if (life.alive == (step.kind == BufferTouch::Kind::kAlloc)) return kBroken;
      if (step.kind == BufferTouch::Kind::kRead && !life.written.covers(step.columns))
        return kBroken;
      if (step.kind == BufferTouch::Kind::kWrite) life.written.add(step.columns);
      if (step.kind == BufferTouch::Kind::kAlloc) life.alive = true;
      if (step.kind == BufferTouch::Kind::kFree) life = {};
    }
    return number_of(life);
  }

  std::vector<Life> states_;
  std::vector<LifeSteps> lists_;
  std::vector<std::vector<State>> next_;  // cached transitions, indexed by access list and state
};

// ---- Data races on buffers that several streams access ----

/// Returns whether `holds` is true for every stream in the bit mask `streams`.
template <typename Holds>
bool all_of(std::uint32_t streams, Holds holds) {
  for (; streams != 0; streams &= streams - 1)
    if (!holds(static_cast<Stream>(std::countr_zero(streams)))) return false;
  return true;
}

/// Summarizes one block's accesses to one buffer, for detecting races between calls. `demands`
/// lists the accesses that may conflict with earlier calls. The other fields describe the last
/// write and the reads after it, which may conflict with later calls.
template <int kStreams>
struct OrderedUse {
  /// An access on `stream` that happens before this block allocates or writes the buffer. It may
  /// race with accesses in earlier block calls, so it must be ordered after them.
  struct Demand {
    Stream stream{};
    const Past<kStreams>* past = nullptr;
    bool of_readers = false;  ///< true for a write, which must also wait for earlier reads
  };
  std::vector<Demand> demands;
  /// True if the block allocates or writes the buffer. Later calls then need not be checked against
  /// accesses from before this block.
  bool starts_anew = false;
  bool is_written = false;
  Stream writer{};
  std::uint32_t written_at = 0;  ///< position of the last write among its stream's ops
  std::uint32_t readers = 0;     ///< bit mask of the streams that have read since that write
  StreamClock<kStreams> read;    ///< position of the last read on each stream in `readers`

  void start_anew() {
    starts_anew = true;
    is_written = false;
    readers = 0;
  }
  void read_on(Stream stream, std::uint32_t number) {
    readers |= 1u << static_cast<unsigned>(stream);
    read[stream] = number;
  }
  void write(Stream stream, std::uint32_t number) {
    start_anew();
    is_written = true;
    writer = stream;
    written_at = number;
  }
};

template <int kStreams>
class CallsCheck {
 public:
  CallsCheck(const Program& program, const std::vector<std::uint8_t>& is_called)
      : program_(program),
        order_(program, is_called),
        uses_of_(program.buffers.size()),
        uses_(program.blocks.size()),
        next_touch_(program.buffers.size()) {}

  /// Returns whether all buffer accesses are valid. Checks each block on its own first, and then
  /// the sequence of block calls in each of `steps`.
  bool run(std::span<const ShortStep> steps) {
    find_streams();
    for (BlockId block = 0; block < program_.blocks.size(); ++block)
      if (!order_.blocks[block].ops.empty() && !look_at(block)) return false;
    sort_into_classes();
    return std::ranges::all_of(steps, [this](const ShortStep& step) { return follow_calls(step); });
  }

 private:
  using Order = OrderedUse<kStreams>;

  /// The effect of one block on one buffer: its lifetime transition and its ordering requirements.
  struct BufferUse {
    BlockId block = 0;
    Lives::List life = 0;
    /// Index into orders_, or kNone if only one stream uses the buffer.
    std::uint32_t order = kNone;
    bool operator==(const BufferUse&) const = default;
    auto operator<=>(const BufferUse&) const = default;
  };
  /// A group of buffers that every block accesses in the same way. They always have the same state,
  /// so the check tracks one state for the whole group.
  struct BufferClass {
    Scope scope{};
    Lives::State at_start = Lives::kDead;
  };
  struct ClassUse {
    std::uint32_t of = 0;  ///< index into classes_
    Lives::List life = 0;
    std::uint32_t order = kNone;
  };

  /// The last write of a buffer, and the reads since then.
  struct Users {
    Stream writer{};
    std::uint32_t written_at = 0;
    std::uint32_t readers = 0;  ///< bit mask of the streams that have read since that write
  };

  void find_streams() {
    streams_.resize(program_.buffers.size());
    for (BlockId block = 0; block < program_.blocks.size(); ++block) {
      if (order_.blocks[block].ops.empty()) continue;
      for (const Op& op : program_.blocks[block].ops)
        for_each_touch(op, 0, [&](const BufferTouch& touch) {
          if (touch.kind == BufferTouch::Kind::kRead || touch.kind == BufferTouch::Kind::kWrite)
            streams_[touch.buffer] |= 1u << static_cast<unsigned>(op.stream);
        });
    }
  }

  bool look_at(BlockId id) {
    const std::vector<Op>& ops = program_.blocks[id].ops;
    touches_.clear();
    std::vector<BufferId> touched;
    for (std::uint32_t op = 0; op < ops.size(); ++op)
      for_each_touch(ops[op], op, [&](const BufferTouch& touch) {
        if (next_touch_[touch.buffer]++ == 0) touched.push_back(touch.buffer);
        touches_.push_back(touch);
      });
    // A counting sort groups the touches by buffer.
    std::uint32_t begin = 0;
    for (const BufferId buffer : touched) begin += std::exchange(next_touch_[buffer], begin);
    by_buffer_.resize(touches_.size());
    for (const BufferTouch& touch : touches_) by_buffer_[next_touch_[touch.buffer]++] = touch;
    begin = 0;
    for (const BufferId buffer : touched) {
      const std::uint32_t end = std::exchange(next_touch_[buffer], 0);
      if (!look_at(id, std::span(by_buffer_).subspan(begin, end - begin))) return false;
      begin = end;
    }
    return true;
  }

  /// Summarizes `touches`, all accesses of block `id` to one buffer. Returns false on a data race.
  bool look_at(BlockId id, std::span<const BufferTouch> touches) {
    const BufferId buffer = touches.front().buffer;
    steps_.clear();
    for (const BufferTouch& touch : touches)
      add_step(steps_, {.kind = touch.kind, .columns = touch.columns});
    BufferUse use{.block = id, .life = lives_.add(steps_)};
    if (std::popcount(streams_[buffer]) > 1) {
      Order order;
      for (const BufferTouch& touch : touches)
        if (!add_touch(order_.blocks[id], touch, program_.blocks[id].ops[touch.op].stream, order))
          return false;
      use.order = static_cast<std::uint32_t>(orders_.size());
      orders_.push_back(std::move(order));
    }
    uses_of_[buffer].push_back(use);
    return true;
  }

  /// Records an access in `order`. Returns false if it may race with an earlier op of the block.
  static bool add_touch(const BlockOrder<kStreams>& block, const BufferTouch& touch, Stream stream,
                        Order& order) {
    if (touch.kind == BufferTouch::Kind::kFree) return true;
    if (touch.kind == BufferTouch::Kind::kAlloc) {
      order.start_anew();
      return true;
    }
    const Past<kStreams>& past = block.before(touch.op);
    const auto is_behind = [&](Stream earlier, std::uint32_t number) {
      return number == 0 || earlier == stream || past.has(earlier, number);
    };
    if (order.is_written && !is_behind(order.writer, order.written_at)) return false;
    const bool writes = touch.kind == BufferTouch::Kind::kWrite;
    if (writes && !all_of(order.readers,
                          [&](Stream reader) { return is_behind(reader, order.read[reader]); }))
      return false;
    if (!order.starts_anew) demand(order, {stream, &past, writes});
    const std::uint32_t number = block.ops[touch.op].number;
    if (writes)
      order.write(stream, number);
    else
      order.read_on(stream, number);
    return true;
  }

  /// Adds `demand`, an access that must be ordered after earlier block calls, to `order`. Skips it
  /// if a demand on the same stream already requires that ordering.
  static void demand(Order& order, const typename Order::Demand& demand) {
    for (const auto& known : order.demands)
      if (known.stream == demand.stream && (known.of_readers || !demand.of_readers)) return;
    order.demands.push_back(demand);
  }

  void sort_into_classes() {
    struct Key {
      Scope scope{};
      Lives::State at_start = 0;
      std::vector<BufferUse> uses;
      auto operator<=>(const Key&) const = default;
    };
    std::map<Key, std::uint32_t> known;
    for (BufferId buffer = 0; buffer < uses_of_.size(); ++buffer) {
      std::vector<BufferUse>& uses = uses_of_[buffer];
      const Buffer& facts = program_.buffers[buffer];
      const Lives::State at_start =
          facts.resident ? lives_.resident(facts.at_start != AtStart::kNothing) : Lives::kDead;
      if (at_start == Lives::kDead && are_passing(uses)) continue;
      const auto [entry, is_new] = known.try_emplace(
          Key{.scope = facts.scope, .at_start = at_start, .uses = std::move(uses)},
          static_cast<std::uint32_t>(classes_.size()));
      if (!is_new) continue;
      classes_.push_back({.scope = facts.scope, .at_start = at_start});
      for (const BufferUse& use : entry->first.uses)
        uses_[use.block].push_back({.of = entry->second, .life = use.life, .order = use.order});
    }
  }

  /// Returns whether the buffer is a temporary: every block that uses it allocates and frees it.
  bool are_passing(const std::vector<BufferUse>& uses) {
    return std::ranges::all_of(uses, [&](const BufferUse& use) {
      return lives_.next(use.life, Lives::kDead) == Lives::kDead;
    });
  }

  [[gnu::flatten]] bool follow_calls(const ShortStep& step) {
    const std::uint32_t microbatches = step.num_microbatches;
    const InstanceIndex instances(classes_, microbatches);
    std::vector<Lives::State> states(instances.size(), Lives::kDead);
    std::vector<Users> users(instances.size());
    // `last_reads` is left uninitialized because most of it is never used. An entry is read only if
    // its stream is in Users::readers.
    const auto last_reads =
        std::make_unique_for_overwrite<std::uint32_t[]>(kStreams * users.size());
    const auto for_each_resident = [&](auto act) {
      for (std::uint32_t id = 0; id < classes_.size(); ++id)
        if (classes_[id].at_start != Lives::kDead)
          for (std::uint32_t m = 0; m < (classes_[id].scope == Scope::kStep ? 1 : microbatches);
               ++m)
            act(classes_[id], states[instances(id, m)]);
    };
    for_each_resident([](const BufferClass& of, Lives::State& state) { state = of.at_start; });
    IssueOrder<kStreams> order(order_, microbatches);
    for (const Call& call : step.calls) {
      order.enter(call);
      if (!order.finds_signals()) return false;
      for (const ClassUse& use : uses_[call.block]) {
        const std::size_t instance = instances(use.of, call.microbatch);
        Lives::State& state = states[instance];
        state = lives_.next(use.life, state);
        if (state == Lives::kBroken) return false;
        const auto last_read = [&](Stream stream) -> std::uint32_t& {
          return last_reads[static_cast<std::size_t>(stream) * instances.size() + instance];
        };
        if (use.order != kNone && !follow(orders_[use.order], order, users[instance], last_read))
          return false;
      }
      order.leave();
    }
    // Check that every non-resident buffer has been freed by the end of the step.
    for_each_resident([](const BufferClass&, Lives::State& state) { state = Lives::kDead; });
    return std::ranges::count(states, Lives::kDead) == std::ssize(states);
  }

  static bool follow(const Order& use, const IssueOrder<kStreams>& order, Users& users,
                     auto last_read) {
    for (const auto& demand : use.demands) {
      const auto is_behind = [&](Stream earlier, std::uint32_t position) {
        return earlier == demand.stream || order.ended(*demand.past, earlier) >= position;
      };
      if (!is_behind(users.writer, users.written_at)) return false;
      if (demand.of_readers && !all_of(users.readers, [&](Stream reader) {
            return is_behind(reader, last_read(reader));
          }))
        return false;
    }
    if (use.starts_anew) {
      users.writer = use.writer;
      users.written_at = use.is_written ? order.position(use.writer, use.written_at) : 0;
      users.readers = 0;
    }
    users.readers |= use.readers;
    return all_of(use.readers, [&](Stream reader) {
      last_read(reader) = order.position(reader, use.read[reader]);
      return true;
    });
  }

  const Program& program_;
  const ProgramOrder<kStreams> order_;
  Lives lives_;
  std::vector<std::uint32_t> streams_;  // for each buffer, a bit mask of the streams that access it
  std::vector<std::vector<BufferUse>> uses_of_;  // each buffer's uses, sorted by block
  std::vector<Order> orders_;
  std::vector<BufferClass> classes_;
  std::vector<std::vector<ClassUse>> uses_;  // for each block, its uses of the buffer classes
  // Scratch space of look_at().
  // The counting sort's table, indexed by buffer. An entry first counts the buffer's accesses, and
  // then holds its next slot in `by_buffer_`. look_at() resets the entries to zero when it
  // succeeds.
  std::vector<std::uint32_t> next_touch_;
  std::vector<BufferTouch> touches_, by_buffer_;
  LifeSteps steps_;
};

}  // namespace

bool calls_are_sound(const Program& program) { return calls_are_sound(std::span(&program, 1)); }

bool calls_are_sound(std::span<const Program> programs) {
  std::vector<ShortStep> steps;
  for (const Program& program : programs) steps.push_back(short_step(program));
  for (std::size_t first = 0, end = 0; first < programs.size(); first = end) {
    const std::vector<std::uint8_t>& is_called = steps[first].is_called;
    for (end = first + 1; end < programs.size(); ++end)
      if (steps[end].is_called != is_called || !have_same_accesses(programs[first], programs[end]))
        break;
    const bool are_sound = with_clock_width(programs[first], [&](auto width) {
      return CallsCheck<width()>(programs[first], is_called)
          .run(std::span(steps).subspan(first, end - first));
    });
    if (!are_sound) return false;
  }
  return true;
}

}  // namespace stepcast
