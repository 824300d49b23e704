#include "tests/emulation/gpu/machine.h"

#include <unistd.h>

#include <cfenv>
#include <thread>
#include <utility>

#include "tests/emulation/gpu/settings.h"

namespace stepcast::emulation {
namespace {

/// A host that makes no call for this long counts as idle.
constexpr std::chrono::milliseconds kIdleTime{2};
/// The pause before work that waits for another rank is tried again.
constexpr std::chrono::microseconds kRetryTime{200};
/// Every piece of work of a dry run takes this long on the clock of events.
constexpr double kDryRunSeconds = 1e-3;

thread_local int thread_device = 0;

/// Gives work the default rounding mode and subnormal numbers, whatever the calling thread has set.
class DefaultFloatingPoint {
 public:
  DefaultFloatingPoint() {
    std::fegetenv(&callers_);
    std::fesetenv(FE_DFL_ENV);
  }
  ~DefaultFloatingPoint() { std::fesetenv(&callers_); }
  DefaultFloatingPoint(const DefaultFloatingPoint&) = delete;
  DefaultFloatingPoint& operator=(const DefaultFloatingPoint&) = delete;

 private:
  std::fenv_t callers_{};
};

}  // namespace

Machine& Machine::instance() {
  // The machine is never destroyed, since its thread and other static objects use it until exit.
  static Machine& machine = *new Machine;
  return machine;
}

Machine::Lock Machine::enter() {
  // This precedes the lock, which a thread of the parent may have held at the fork.
  static const pid_t first_process = ::getpid();
  require(first_process == ::getpid(), "CUDA is used after a fork of a process that has used it");
  Lock lock(mutex_);
  if (sticky_fault_) throw Fault(*sticky_fault_);
  ++calls_;
  return lock;
}

int Machine::current_device() { return thread_device; }

void Machine::use_device(int device) {
  const Lock lock = enter();
  thread_device = device;
}

void Machine::reset() {
  const Lock lock(mutex_);
  streams_.abandon_work();
  sticky_fault_.reset();
  seed_.reset();
}

void* Machine::allocate(std::size_t bytes, int owner) {
  Lock lock = enter();
  if (optional_waits_block()) run_until(lock, streams_.end_of(thread_device));
  return memory_.allocate(bytes, owner);
}

void Machine::free(const void* address, bool on_host) {
  Lock lock = enter();
  synchronize(lock, streams_.end_of(thread_device));
  memory_.free(address, on_host);
}

std::size_t Machine::allocated_bytes() {
  const Lock lock = enter();
  return memory_.allocated_bytes(thread_device);
}

bool Machine::is_pageable(const void* address) {
  const Lock lock = enter();
  return memory_.find(reinterpret_cast<std::uintptr_t>(address)) == nullptr;
}

bool Machine::enable_peer_access(int peer) {
  const Lock lock = enter();
  return memory_.enable_peer_access(thread_device, peer);
}

StreamHandle Machine::create_stream() {
  const Lock lock = enter();
  return reinterpret_cast<StreamHandle>(&streams_.create(thread_device));
}

void Machine::destroy_stream(StreamHandle stream) {
  const Lock lock = enter();
  require(stream != nullptr, "the null stream is destroyed");
  queue_of(stream).destroyed = true;
}

/// All other streams are non-blocking, so the null stream is an ordinary one.
DeviceQueue& Machine::queue_of(StreamHandle stream) {
  if (stream == nullptr) {
    DeviceQueue*& queue = null_streams_[thread_device];
    if (queue == nullptr) queue = &streams_.create(thread_device);
    return *queue;
  }
  DeviceQueue& queue = *reinterpret_cast<DeviceQueue*>(stream);
  require(!queue.destroyed, "a destroyed stream is used");
  return queue;
}

void Machine::enqueue(StreamHandle stream, std::string name, Action action) {
  const Lock lock = enter();
  DeviceQueue& queue = queue_of(stream);
  require(queue.device == thread_device, "work is issued to a stream of another device");
  ++launches_;
  enqueue_locked(queue, std::move(name), std::move(action));
}

std::uint64_t Machine::launches() {
  const Lock lock = enter();
  return launches_;
}

void Machine::enqueue_locked(DeviceQueue& queue, std::string name, Action action) {
  if (seed_ != order_seed()) streams_.seed_order(seed_.emplace(order_seed()));
  const bool was_idle = !streams_.has_pending_work();
  streams_.enqueue(queue, std::move(name), std::move(action));
  if (was_idle) last_progress_ = Clock::now();
  if (is_dry_run()) {
    run_one();
    if (sticky_fault_) throw Fault(*sticky_fault_);
    return;
  }
  if (!std::exchange(has_background_thread_, true))
    std::thread(&Machine::run_in_background, this).detach();
  if (was_idle) work_arrived_.notify_one();
}

StreamPoint Machine::record(StreamHandle stream) {
  const Lock lock = enter();
  DeviceQueue& queue = queue_of(stream);
  const auto seconds = std::make_shared<std::optional<double>>();
  enqueue_locked(queue, "an event", [this, seconds](WorkMemory&) {
    const std::chrono::duration<double> now = Clock::now().time_since_epoch();
    *seconds = is_dry_run() ? static_cast<double>(launches_) * kDryRunSeconds : now.count();
    return true;
  });
  return {queue.clock, seconds};
}

void Machine::hold(StreamHandle stream, const StreamPoint& point) {
  const Lock lock = enter();
  queue_of(stream).clock.join(point.clock);
}

std::optional<double> Machine::seconds_at(const StreamPoint& point) {
  const Lock lock = enter();
  // Polling does not count as activity, or it would keep the background thread from the work.
  --calls_;
  if (*point.seconds) streams_.host_has_seen(point.clock);
  return *point.seconds;
}

void Machine::wait_for(const StreamPoint& point) {
  Lock lock = enter();
  synchronize(lock, point.clock);
}

void Machine::wait_for(StreamHandle stream) {
  Lock lock = enter();
  synchronize(lock, VectorClock(queue_of(stream).clock));
}

void Machine::wait_for_device() {
  Lock lock = enter();
  synchronize(lock, streams_.end_of(thread_device));
}

void Machine::maybe_wait_for(StreamHandle stream) {
  Lock lock = enter();
  if (optional_waits_block()) run_until(lock, VectorClock(queue_of(stream).clock));
}

/// Returns whether any work has finished. A fault becomes sticky, and ends all work.
bool Machine::run_one() {
  try {
    const DefaultFloatingPoint floating_point;
    if (streams_.run_one(memory_)) {
      last_progress_ = Clock::now();
      return true;
    }
    if (streams_.has_pending_work() &&
        Clock::now() - last_progress_ > std::chrono::milliseconds(patience_ms()))
      throw Fault(FaultKind::kDeadlock, "no stream makes progress: " + streams_.pending_text());
  } catch (const Fault& fault) {
    sticky_fault_ = fault;
    streams_.abandon_work();
  }
  return false;
}

void Machine::run_until(Lock& lock, const VectorClock& clock) {
  while (!streams_.has_finished(clock)) {
    if (run_one()) continue;
    memory_.close_all();
    lock.unlock();
    std::this_thread::sleep_for(kRetryTime);
    lock.lock();
    ++calls_;
  }
  memory_.close_all();
  if (sticky_fault_) throw Fault(*sticky_fault_);
}

void Machine::synchronize(Lock& lock, const VectorClock& clock) {
  run_until(lock, clock);
  streams_.host_has_seen(clock);
}

void Machine::run_in_background() {
  Lock lock(mutex_);
  for (;;) {
    work_arrived_.wait(lock, [&] { return streams_.has_pending_work(); });
    const std::uint64_t calls_before = calls_;
    lock.unlock();
    std::this_thread::sleep_for(kIdleTime);
    lock.lock();
    if (calls_ != calls_before) continue;
    while (run_one()) {
    }
    memory_.close_all();
  }
}

}  // namespace stepcast::emulation
