#include "kernels/gpu_profiler/head_start.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <vector>

namespace stepcast {
namespace {

/// The delay adds two arrays of this size, which takes one SM about a microsecond per pass.
constexpr std::int64_t kDelayBytes = 16 << 10;
/// A calibrating delay is long enough if it outlasts its launch by this many seconds.
constexpr double kClearLead = 1e-3;
/// The calibration gives up after kMaxCalibrationPasses passes, or once a launch has blocked for
/// kLongestBlock seconds.
constexpr int kMaxCalibrationPasses = 1 << 16;
constexpr double kLongestBlock = 0.05;

}  // namespace

void HeadStart::issue_passes(int passes) {
  device_.reduce(GpuLane::kMain, 1, memory_, memory_ + kDelayBytes, kDelayBytes, passes);
}

void HeadStart::issue(double seconds) {
  issue_passes(static_cast<int>(std::ceil(seconds / seconds_per_pass_)));
}

double HeadStart::lead_of(int passes) {
  device_.forget_marks();
  const double started = clock_.wall();
  const GpuDevice::Mark begin = device_.mark(GpuLane::kMain);
  issue_passes(passes);
  const GpuDevice::Mark end = device_.mark(GpuLane::kMain);
  const double enqueue = clock_.wall() - started;
  device_.wait();
  return enqueue > kLongestBlock ? -enqueue : device_.seconds(begin, end) - enqueue;
}

bool HeadStart::calibrate() {
  if (memory_ != nullptr) return !is_impossible();
  memory_ = device_.allocate(2 * kDelayBytes);
  device_.upload(std::vector<std::byte>(2 * kDelayBytes), memory_);
  for (int passes = 16; passes <= kMaxCalibrationPasses; passes *= 4) {
    // The median ignores the first launch, which loads the kernel, or one preemption of the host.
    std::array<double, 3> leads{};
    std::ranges::generate(leads, [&] { return lead_of(passes); });
    std::ranges::sort(leads);
    if (leads[2] < -kLongestBlock) break;
    if (leads[1] < kClearLead) continue;
    seconds_per_pass_ = leads[1] / passes;
    break;
  }
  return !is_impossible();
}

}  // namespace stepcast
