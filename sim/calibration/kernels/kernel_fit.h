// The code that all fits of kernel models share. A fit writes candidate parameters into a device
// profile, predicts the timed kernels with the cost model, and lets log_fit.h improve the
// parameters. Fitting and prediction thus use the same formulas, those of sim/cost/kernel_costs.h.
#pragma once

#include <functional>
#include <vector>

#include "sim/calibration/log_fit.h"
#include "sim/cost/cost_model.h"

namespace stepcast {

/// A kernel and its measured time.
struct TimedKernel {
  Kernel kernel;
  Seconds time;             ///< the median of the measured times
  double disagreement = 0;  ///< relative difference between the odd and the even timing rounds
  /// Whether the time is from a short benchmark or from sustained load, under which a GPU is
  /// slower. Only GemmModel distinguishes the two.
  Condition condition = Condition::kTraining;
  /// Further kernels that `time` includes, such as the backward pass.
  std::vector<Kernel> followed_by{};
};

/// Returns a hash of the kernel's kind, dtype and dimensions that is the same on every machine.
std::uint32_t shape_hash(const Kernel& kernel);

/// A callback that writes parameter values into a device profile. The values are in the same order
/// as the fit's priors.
using ApplyParameters = std::function<void(DeviceProfile&, const std::vector<double>&)>;

/// Returns the parameter values that minimize the errors ln(predicted / measured) of `timed`,
/// regularized by `priors`. A prior in `known` replaces the one of the same name. Throws as
/// fit_logs() does.
std::vector<double> fit_kernels(const Device& device, const std::vector<TimedKernel>& timed,
                                std::vector<Prior> priors, const ApplyParameters& apply,
                                const std::vector<Prior>& known = {});

/// Returns predicted / measured - 1 for each kernel, predicted for its TimedKernel::condition.
std::vector<double> errors_of(const Device& device, const DeviceProfile& profile,
                              const std::vector<TimedKernel>& timed);

}  // namespace stepcast
