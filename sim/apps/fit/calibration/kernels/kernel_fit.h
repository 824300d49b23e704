// The code that all fits of kernel models share. A fit writes candidate parameters into a device
// profile, predicts the timed kernels with the cost model, and lets log_fit.h improve the
// parameters. Fitting and prediction thus use the same formulas, those of sim/cost/kernel_costs.h.
#pragma once

#include <functional>
#include <vector>

#include "sim/apps/fit/calibration/log_fit.h"
#include "sim/cost/cost_model.h"
#include "sim/cost/measured_kernels.h"

namespace stepcast {

/// A kernel and its measured time.
struct TimedKernel {
  Kernel kernel;
  Seconds time;  ///< the median of the measured times
  /// The measurement noise: the relative difference between the times of the odd-numbered and the
  /// even-numbered benchmark rounds.
  double disagreement = 0;
  /// Whether the time is from a short benchmark or from sustained load, under which a GPU is
  /// slower. Only GemmModel distinguishes the two.
  Condition condition = Condition::kTraining;
  /// Further kernels that `time` includes, such as the backward pass.
  std::vector<Kernel> followed_by{};
  TimedUnder stage = TimedUnder::kSustained;  ///< An earlier profile's point keeps its own.
};

/// Returns a hash of the kernel's kind, dtype and dimensions that is the same on every machine.
std::uint32_t shape_hash(const Kernel& kernel);

/// Returns the seconds of each row for parameter values in the order of the fit's priors.
using PredictTimes = std::function<std::vector<double>(const std::vector<double>&)>;
/// Returns the values that fit_logs() finds for a model that predicts one point at a time.
std::vector<double> fit_pointwise(const std::vector<Prior>& priors, const FitData& data,
                                  const PredictTimes& times_at);

/// A callback that writes parameter values into a device profile. The values are in the same order
/// as the fit's priors.
using ApplyParameters = std::function<void(DeviceProfile&, const std::vector<double>&)>;

/// Returns the parameter values that minimize the errors ln(predicted / measured) of `timed`,
/// regularized by `priors`. A prior in `known` replaces the one of the same name. Throws
/// Error(kInput) for a prior that is not positive or is out of bounds, and Error(kUnsupported) if
/// there are no usable timings or a predicted time is not positive.
std::vector<double> fit_kernels(const Device& device, const std::vector<TimedKernel>& timed,
                                std::vector<Prior> priors, const ApplyParameters& apply,
                                const std::vector<Prior>& known = {});

/// Returns the relative error, predicted / measured - 1, of each kernel's time. Each kernel is
/// predicted under the condition in which it was measured: a short benchmark or sustained load.
std::vector<double> errors_of(const Device& device, const DeviceProfile& profile,
                              const std::vector<TimedKernel>& timed);

}  // namespace stepcast
