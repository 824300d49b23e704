#include "sim/program/verify_ops.h"

#include <cstdint>
#include <limits>
#include <string>
#include <vector>

#include "sim/program/instances.h"
#include "sim/program/op_text.h"
#include "sim/program/stream_order.h"
#include "sim/program/written_columns.h"

namespace stepcast {
namespace {

/// The elements [begin, end) of a buffer. Races are checked by range, because the chunks of a GEMM
/// and the collectives that overlap with them access different rows at the same time.
struct Piece {
  std::int64_t begin = 0, end = std::numeric_limits<std::int64_t>::max();

  bool meets(const Piece& other) const { return begin < other.end && other.begin < end; }
  bool holds(const Piece& other) const { return begin <= other.begin && other.end <= end; }
};

/// An op's read or write of a range of a buffer.
struct PieceTouch {
  Piece piece;
  bool writes = false;
  Stream stream{};
  std::uint32_t position = 0;
};

/// The current state of one buffer instance.
struct BufferState {
  bool alive = false;
  WrittenColumns written;
  std::vector<PieceTouch> touches;  ///< the accesses that a later op may race with
};

template <int kStreams>
struct EventState {
  bool signalled = false;
  StreamClock<kStreams> clock;  ///< the ops that have finished when the event is signaled
};

/// Visits every op of every call once, in issue order, and tracks each buffer and event instance.
template <int kStreams>
class ProgramWalk {
 public:
  ProgramWalk(const Program& program, Findings& findings)
      : program_(program),
        findings_(findings),
        buffer_index_(program.buffers, called_microbatches(program)),
        event_index_(program.events, called_microbatches(program)),
        buffers_(buffer_index_.size()),
        events_(event_index_.size()) {
    for (BufferId id = 0; id < program.buffers.size(); ++id)
      if (program.buffers[id].resident) find_in_place(id);
  }

  void run() {
    for (call_ = 0; call_ < program_.calls.size(); ++call_) {
      const std::vector<Op>& ops = program_.blocks[program_.calls[call_].block].ops;
      for (op_ = 0; op_ < ops.size(); ++op_) visit(ops[op_]);
    }
    check_all_freed();
  }

  void operator()(const Compute& op) {
    for (const Operand& operand : op.operands)
      if (operand.access != Access::kWrite || operand.add) read(operand.view);
    for (const Operand& operand : op.operands)
      if (operand.access != Access::kRead) write(operand.view);
  }
  void operator()(const Collective& op) {
    for (const CollectivePart& part : op.parts) read(part.from);
    for (const CollectivePart& part : op.parts) write(part.to);
  }
  void operator()(const Send& op) {
    if (op.buffer != kNone) read(op.buffer);
  }
  void operator()(const Recv& op) {
    if (op.buffer != kNone) write(op.buffer);
  }
  void operator()(const HostCopy& op) {
    read(op.from);
    write(op.to);
  }
  void operator()(const Alloc& op) {
    BufferState& state = state_of(op.buffer);
    if (state.alive) add(op.buffer, "is allocated a second time");
    state = {};
    state.alive = true;
  }
  void operator()(const Free& op) {
    BufferState& state = state_of(op.buffer);
    if (!state.alive) add(op.buffer, "is freed, but is not allocated");
    state.alive = false;
  }
  void operator()(const HostWait&) { order_.host_wait(stream_); }
  void operator()(const HostWork&) {}

 private:
  std::uint32_t microbatch() const { return program_.calls[call_].microbatch; }
  BufferState& state_of(BufferId id) { return buffers_[buffer_index_(id, microbatch())]; }

  /// Marks a resident buffer (weights, optimizer state, input tokens) as allocated at the start of
  /// the step, and as written if it has initial contents.
  void find_in_place(BufferId id) {
    const Buffer& buffer = program_.buffers[id];
    const std::uint32_t instances = buffer.scope == Scope::kStep ? 1 : called_microbatches_;
    for (std::uint32_t m = 0; m < instances; ++m) {
      BufferState& state = buffers_[buffer_index_(id, m)];
      state.alive = true;
      if (buffer.at_start != AtStart::kNothing) state.written.add({});
    }
  }

  void visit(const Op& op) {
    stream_ = op.stream;
    for (const EventId event : op.waits_for) wait(event);
    position_ = order_.issue(stream_);
    std::visit(*this, op.what);
    if (op.signals != kNone)
      events_[event_index_(op.signals, microbatch())] = {.signalled = true,
                                                         .clock = order_.drained(stream_)};
  }

  void wait(EventId id) {
    const EventState<kStreams>& event = events_[event_index_(id, microbatch())];
    if (event.signalled)
      order_.wait(stream_, event.clock);
    else
      findings_.add([&] {
        return place() + " waits for \"" + program_.events[id].name +
               "\", which nothing before it signals";
      });
  }

  static Piece piece_of(const Layout& layout) {
    return layout.elements() == 0 ? Piece{} : Piece{.begin = layout.offset, .end = layout.end()};
  }
  void read(const View& view) {
    if (view.buffer != kNone) read(view.buffer, view.layout.covered(), piece_of(view.layout));
  }
  void write(const View& view) {
    if (view.buffer != kNone) write(view.buffer, view.layout.covered(), piece_of(view.layout));
  }
  void read(BufferId id) { read(id, {}, {}); }
  void write(BufferId id) { write(id, {}, {}); }

  void read(BufferId id, const Layout::Columns& columns, const Piece& piece) {
    BufferState& state = state_of(id);
    if (!state.alive)
      add(id, "is read, but is not allocated");
    else if (!state.written.covers(columns))
      add(id, "is read before anything was written to it");
    touch(id, state, piece, /*writes=*/false);
  }

  void write(BufferId id, const Layout::Columns& columns, const Piece& piece) {
    BufferState& state = state_of(id);
    if (!state.alive) add(id, "is written, but is not allocated");
    touch(id, state, piece, /*writes=*/true);
    state.written.add(columns);
  }

  /// Records an access to `piece`. Reports a race with each earlier overlapping access that is not
  /// ordered before it, if at least one of the two accesses is a write.
  void touch(BufferId id, BufferState& state, const Piece& piece, bool writes) {
    for (const PieceTouch& before : state.touches)
      if ((writes || before.writes) && before.piece.meets(piece) &&
          !order_.ordered(before.stream, before.position, stream_))
        add_race(id, writes ? "is overwritten" : "is read",
                 before.writes ? "was written" : "may still be read", before.stream);
    // Forget the earlier accesses that the new access supersedes. Their ranges lie within the new
    // range, and any later op that is ordered after the new access is also ordered after them.
    std::erase_if(state.touches, [&](const PieceTouch& before) {
      return piece.holds(before.piece) && (writes || (!before.writes && before.stream == stream_));
    });
    state.touches.push_back(
        {.piece = piece, .writes = writes, .stream = stream_, .position = position_});
  }

  void check_all_freed() {
    for (BufferId id = 0; id < program_.buffers.size(); ++id) {
      const Buffer& buffer = program_.buffers[id];
      if (buffer.resident) continue;
      const std::uint32_t instances = buffer.scope == Scope::kStep ? 1 : called_microbatches_;
      for (std::uint32_t m = 0; m < instances; ++m)
        if (buffers_[buffer_index_(id, m)].alive) add_never_freed(buffer, m);
    }
  }

  std::string place() const { return place_of(program_, call_, op_); }
  void add(BufferId id, const char* what) {
    findings_.add(
        [&] { return place() + ": \"" + program_.buffers[id].name + "\" " + std::string(what); });
  }
  void add_race(BufferId id, const char* what, const char* other, Stream stream) {
    findings_.add([&] {
      return place() + ": \"" + program_.buffers[id].name + "\" " + what + " on stream " +
             name_of(program_, stream_) + " and " + other + " on stream " +
             name_of(program_, stream) + ", without an event between";
    });
  }
  void add_never_freed(const Buffer& buffer, std::uint32_t microbatch) {
    findings_.add([&] {
      return "\"" + buffer.name + "\" of microbatch " + std::to_string(microbatch) +
             " is never freed";
    });
  }

  const Program& program_;
  Findings& findings_;
  const std::uint32_t called_microbatches_ = called_microbatches(program_);
  InstanceIndex buffer_index_;
  InstanceIndex event_index_;
  std::vector<BufferState> buffers_;
  std::vector<EventState<kStreams>> events_;
  StreamOrder<kStreams> order_;
  // The position of the op that is being checked.
  std::uint32_t call_ = 0;
  std::uint32_t op_ = 0;
  Stream stream_{};
  std::uint32_t position_ = 0;
};

}  // namespace

void check_ops(const Program& program, Findings& findings) {
  with_clock_width(program, [&](auto width) { ProgramWalk<width()>(program, findings).run(); });
}

}  // namespace stepcast
