#include "sim/apps/fit/calibration/kernels/kernel_fit.h"

#include <algorithm>

namespace stepcast {
namespace {

/// Seconds by kernel.
std::vector<double> predict_times(const Device& device, const DeviceProfile& profile,
                                  const std::vector<TimedKernel>& timed) {
  StackProfile stack;
  stack.kernel_library = profile.kernel_library;
  const auto model_in = [&](Condition condition) {
    return CostModel(device, profile, ideal_network_profile(), stack, condition);
  };
  const CostModel training = model_in(Condition::kTraining),
                  benchmark = model_in(Condition::kShortBenchmark);
  std::vector<double> times;
  for (const TimedKernel& one : timed) {
    const CostModel& costs = one.condition == Condition::kTraining ? training : benchmark;
    times.push_back(costs.kernel(one.kernel).time.value());
    for (const Kernel& next : one.followed_by) times.back() += costs.kernel(next).time.value();
  }
  return times;
}

struct PointwiseRows : RowModel {
  PredictTimes times_at;
  std::size_t rows = 0;

  std::size_t num_rows() const override { return rows; }
  std::vector<std::vector<double>> predict(
      const std::vector<std::vector<double>>& points) override {
    std::vector<std::vector<double>> times;
    for (const std::vector<double>& point : points) times.push_back(times_at(point));
    return times;
  }
};

}  // namespace

/// So many are part of every kernel's hash: what is held out of published tables stays held out,
/// though some kinds have more.
constexpr std::size_t kDimsOfAll = 6;

/// FNV-1a over the kernel's numbers.
std::uint32_t shape_hash(const Kernel& kernel) {
  std::uint32_t hash = 2166136261u;
  const auto mix = [&](std::uint64_t value) {
    for (int byte = 0; byte < 8; ++byte, value >>= 8)
      hash = (hash ^ static_cast<std::uint32_t>(value & 0xff)) * 16777619u;
  };
  mix(static_cast<std::uint64_t>(kernel.kind));
  mix(static_cast<std::uint64_t>(kernel.dtype));
  mix(kernel.causal);
  const KernelInfo& row = info(kernel.kind);
  std::size_t dims = std::max(kDimsOfAll, num_dims(row));
  // Values of the keys' size, and no window, are no dimensions of attention.
  if (row.family == KernelFamily::kAttention)
    while (dims > kDimsOfAll && kernel.dims[dims - 1] == 0) --dims;
  for (std::size_t i = 0; i < dims; ++i) mix(static_cast<std::uint64_t>(kernel.dims[i]));
  return hash;
}

std::vector<double> fit_pointwise(const std::vector<Prior>& priors, const FitData& data,
                                  const PredictTimes& times_at) {
  PointwiseRows model;
  model.times_at = times_at;
  model.rows = data.measured.size();
  return fit_logs(model, priors, data).at.values;
}

std::vector<double> fit_kernels(const Device& device, const std::vector<TimedKernel>& timed,
                                std::vector<Prior> priors, const ApplyParameters& apply,
                                const std::vector<Prior>& known) {
  for (const Prior& prior : known) std::ranges::replace(priors, prior.name, prior, &Prior::name);
  FitData data;
  for (const TimedKernel& one : timed) data.measured.push_back(one.time.value());
  return fit_pointwise(priors, data, [&](const std::vector<double>& point) {
    DeviceProfile profile;
    profile.device = device.name;
    apply(profile, point);
    return predict_times(device, profile, timed);
  });
}

std::vector<double> errors_of(const Device& device, const DeviceProfile& profile,
                              const std::vector<TimedKernel>& timed) {
  std::vector<double> errors = predict_times(device, profile, timed);
  for (std::size_t i = 0; i < timed.size(); ++i) errors[i] = errors[i] / timed[i].time.value() - 1;
  return errors;
}

}  // namespace stepcast
