// The streams of all GPUs of a process: which work may run next, and which work races.
//
// Each piece of work carries a vector clock of the work that must precede it: earlier work of its
// stream, events that the stream waits for, and whatever the host had waited for when it issued the
// work. Any piece whose predecessors have finished may run. Two pieces race if their footprints
// conflict and neither precedes the other, so a race is found in whichever order they run.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "tests/emulation/gpu/memory.h"
#include "tests/emulation/gpu/vector_clock.h"

namespace stepcast::emulation {

/// Runs a piece of work. Returns false if it waits for another rank: it then holds its stream, and
/// is called again later.
using Action = std::function<bool(WorkMemory&)>;

struct Work {
  std::string name;
  Action action;
  VectorClock predecessors;
  std::uint64_t issue_number = 0;  ///< counts the work of all streams
  bool started = false;
  Footprint footprint = {};
};

struct FinishedWork {
  std::string name;
  std::uint64_t position = 0;  ///< in its stream, from 1
  Footprint footprint;
};

struct DeviceQueue {
  std::size_t index = 0;  ///< its entry in vector clocks
  int device = 0;
  std::int64_t hardware_queue = 0;
  bool destroyed = false;
  VectorClock clock = {};  ///< what precedes the next piece of work
  std::deque<Work> pending = {};
  std::vector<FinishedWork> finished = {};  ///< the work that later work may still race with
};

/// Not thread-safe; Machine holds the lock.
class Streams {
 public:
  /// The reference stays valid, but a destroyed stream is reused once it is idle.
  DeviceQueue& create(int device);
  void enqueue(DeviceQueue& stream, std::string name, Action action);

  /// Finishes one piece of work. Returns false if none can finish now. Throws Fault for what the
  /// work does wrong, races included.
  bool run_one(Memory& memory);
  /// Counts all pending work as finished, as a GPU drops it after a fault.
  void abandon_work();
  /// Restarts the random order in which streams take turns.
  void seed_order(std::int64_t seed);

  bool has_pending_work() const { return !busy_.empty(); }
  bool has_finished(const VectorClock& clock) const { return finished_.includes(clock); }
  /// Returns the point after all work that was issued to a device.
  VectorClock end_of(int device) const;
  /// Records that the host has waited for `clock`, which therefore precedes all later work.
  void host_has_seen(const VectorClock& clock);
  /// Lists the first piece of work of each stream that has any.
  std::string pending_text() const;

 private:
  bool may_start(const DeviceQueue& stream) const;
  void finish_first(DeviceQueue& stream);
  void check_races(const DeviceQueue& stream, const Work& work) const;

  std::deque<DeviceQueue> streams_;
  std::vector<DeviceQueue*> busy_;  ///< The streams with pending work, by falling priority.
  VectorClock finished_, host_;
  std::uint64_t issued_ = 0;
  std::minstd_rand random_;
};

}  // namespace stepcast::emulation
