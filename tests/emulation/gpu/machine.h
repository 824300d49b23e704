// The strict GPUs of this process, as the stand-ins for CUDA, cuBLASLt, cuDNN and NCCL use them.
//
// Work runs as late as CUDA allows, since that exposes a missing wait of the host: a thread that
// waits runs work until its wait is over. A background thread takes over while the host makes no
// calls, because the host may be waiting for a rank that needs this rank's pending work.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "kernels/cuda/wrappers/stream.h"
#include "tests/emulation/gpu/fault.h"
#include "tests/emulation/gpu/memory.h"
#include "tests/emulation/gpu/streams.h"

namespace stepcast::emulation {

/// A point in a stream, as an event records it.
struct StreamPoint {
  VectorClock clock;
  /// Receives the time in seconds when the stream reaches the point.
  std::shared_ptr<std::optional<double>> seconds;
};

/// All functions are thread-safe, and refer to the calling thread's current device. They throw
/// Fault for an invalid call. A fault of running work is sticky, as in CUDA: every later call
/// throws it, until reset().
class Machine {
 public:
  static Machine& instance();

  static int current_device();
  void use_device(int device);
  /// Drops pending work and clears a sticky fault.
  void reset();

  /// Returns null if the memory is used up. `owner` is a device or kHost.
  void* allocate(std::size_t bytes, int owner);
  /// Waits for the whole device first, as cudaFree() does.
  void free(const void* address, bool on_host);
  std::size_t allocated_bytes();
  bool is_pageable(const void* address);
  bool enable_peer_access(int peer);

  StreamHandle create_stream();
  void destroy_stream(StreamHandle stream);
  void enqueue(StreamHandle stream, std::string name, Action action);
  /// Returns how often enqueue() has been called.
  std::uint64_t launches();
  StreamPoint record(StreamHandle stream);
  /// Makes later work of `stream` wait for `point`.
  void hold(StreamHandle stream, const StreamPoint& point);

  /// Returns the time at which `point` was reached, if it has been.
  std::optional<double> seconds_at(const StreamPoint& point);
  void wait_for(const StreamPoint& point);
  void wait_for(StreamHandle stream);
  void wait_for_device();
  /// Blocks like wait_for(), where CUDA may block but need not. It orders no accesses.
  void maybe_wait_for(StreamHandle stream);

 private:
  using Lock = std::unique_lock<std::mutex>;
  using Clock = std::chrono::steady_clock;

  Machine() = default;
  /// Takes the lock for a call of the host, and throws a sticky fault.
  Lock enter();
  DeviceQueue& queue_of(StreamHandle stream);
  void enqueue_locked(DeviceQueue& queue, std::string name, Action action);
  bool run_one();
  void run_until(Lock& lock, const VectorClock& clock);
  void synchronize(Lock& lock, const VectorClock& clock);
  void run_in_background();

  std::mutex mutex_;
  Memory memory_;
  Streams streams_;
  std::map<int, DeviceQueue*> null_streams_;  ///< by device
  std::optional<Fault> sticky_fault_;
  std::optional<std::int64_t> seed_;
  std::uint64_t calls_ = 0;  ///< A change shows the background thread that the host is active.
  std::uint64_t launches_ = 0;
  Clock::time_point last_progress_;
  bool has_background_thread_ = false;
  std::condition_variable work_arrived_;
};

}  // namespace stepcast::emulation
