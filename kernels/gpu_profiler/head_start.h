// Keeps a GPU busy with a delay kernel while the host enqueues the work to be timed, so that the
// timing excludes launch overhead.
//
// An idle GPU records the start event immediately, and then waits for the host to launch the next
// kernel. This wait would count toward the time between the start and end events. It does not occur
// if the GPU is still busy when the last kernel is enqueued. The delay kernel occupies only one SM,
// so it does not heat the GPU.
#pragma once

#include "kernels/gpu_profiler/gpu_device.h"

namespace stepcast {

class HeadStart {
 public:
  /// Keeps references to the device and to the host's clock.
  HeadStart(GpuDevice& device, const Clock& clock) : device_(device), clock_(clock) {}

  /// Measures the delay kernel's time per iteration, and discards the device's recorded events.
  /// Later calls only return the first call's result. Returns false if the host cannot run ahead of
  /// the device, because launches are synchronous or the delay kernel takes no measurable time.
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
