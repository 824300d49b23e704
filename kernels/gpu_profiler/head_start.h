// Keeps a GPU busy while the host enqueues the work that is to be timed.
//
// An idle GPU reaches an event at once, and then waits for the next launch. The time between two
// events therefore includes the host's time for the launches between them, unless the GPU is still
// busy when the last of them is enqueued. The delay occupies one SM, so it does not heat the GPU.
#pragma once

#include "kernels/gpu_profiler/gpu_device.h"

namespace stepcast {

class HeadStart {
 public:
  /// Keeps references to the device and to the host's clock.
  HeadStart(GpuDevice& device, const Clock& clock) : device_(device), clock_(clock) {}

  /// On the first call, measures how fast the delay kernel runs, and discards the device's recorded
  /// events. Returns false if the host cannot run ahead of the device, because launches block or
  /// take no time.
  bool calibrate();
  /// Returns whether calibration has found that the host cannot run ahead of the device.
  bool is_impossible() const { return memory_ != nullptr && seconds_per_pass_ == 0; }

  /// Enqueues a delay kernel of about `seconds` on the main stream. calibrate() must have returned
  /// true.
  void issue(double seconds);

 private:
  void issue_passes(int passes);
  /// Returns how many seconds a delay kernel of `passes` iterations keeps running after its launch
  /// call has returned.
  double lead_of(int passes);

  GpuDevice& device_;
  const Clock& clock_;
  std::byte* memory_ = nullptr;
  double seconds_per_pass_ = 0;
};

}  // namespace stepcast
