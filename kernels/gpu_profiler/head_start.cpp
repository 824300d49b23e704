#include "kernels/gpu_profiler/head_start.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <vector>

namespace stepcast {
namespace {

/// The delay kernel keeps the GPU busy by adding two arrays repeatedly. This is the size of each
/// array. One SM takes about a microsecond per pass over them.
constexpr std::int64_t kDelayBytes = 16 << 10;
/// The delay kernel keeps the GPU busy while the host enqueues work. To calibrate it, its iteration
/// count is raised until it runs for at least this many seconds after its launch call has returned.
constexpr double kClearLead = 1e-3;
/// Calibration gives up if the delay kernel would need more than kMaxCalibrationPasses iterations,
/// or if its launches block the host for more than kLongestBlock seconds.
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
    // Use the median of three measurements to discard one outlier, such as the first launch, which
    // loads the kernel, or a preemption of the host thread.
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
