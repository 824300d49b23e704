// What a step needs beside its ops, worked out once from the program: where each buffer lies, and
// which stream has to wait for which where memory changes hands.
//
// Memory is given back and taken in the order of issue, but streams run beside each other: what
// still works on a buffer when it is freed may run after the first op on the buffer that comes to
// lie there. That op's stream then waits for the last op of each stream on the old buffer, unless
// the program's own events say so already (vector clocks over streams, hosts and events). Waits
// refer to ops that were issued before, so whatever runs in the order of issue can wait no circle.
// PyTorch's allocator puts off the reuse instead (record_stream), and its peak depends on timing.
//
// The memory of a sent buffer is not reused before its send is issued (message_order.h). That of a
// pipeline message is kept until the next message of its stream, so that the following pass does
// not wait for the receiver. This enlarges the arena, but not the peak, which counts live buffers.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "kernels/runtime/live/arena.h"
#include "kernels/runtime/live/live_device.h"
#include "kernels/runtime/live/message_order.h"
#include "sim/program/program.h"

namespace stepcast {

/// A mark that belongs to an op; ops are counted in program order over all calls.
struct OpMark {
  std::uint32_t op = 0;
  Mark mark = 0;
  bool operator==(const OpMark&) const = default;
};

struct StepPlan {
  Bytes arena_size;       ///< device memory
  Bytes host_arena_size;  ///< host memory; the offsets of buffers with `on_host` refer to it
  std::vector<std::vector<std::int64_t>> residents;  ///< offsets by buffer, by instance
  std::vector<std::int64_t> offsets;                 ///< of Allocs, in the order of issue
  std::vector<OpMark> set_after;    ///< marks that are set behind an op, for reuse of memory
  std::vector<OpMark> wait_before;  ///< and those that an op's stream waits for
  std::vector<Mark> event_marks;    ///< by event: mark of its first instance

  Mark mark_of(const Program& program, EventId event, std::uint32_t microbatch) const {
    return event_marks[event] + (program.events[event].scope == Scope::kStep ? 0 : microbatch);
  }
};

/// The program has passed verify(). Linear in the ops of the step, but for the search for gaps. A
/// postponed send waits for its events at its place in the program; its marks are set when it is
/// issued.
StepPlan plan_step(const Program& program, std::span<const PostponedSend> postponed = {});

}  // namespace stepcast
