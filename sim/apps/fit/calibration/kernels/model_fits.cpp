#include "sim/apps/fit/calibration/kernels/model_fits.h"

#include <algorithm>
#include <set>

#include "sim/apps/fit/calibration/kernels/kernel_fit.h"

namespace stepcast {
namespace {

using Timed = std::vector<TimedKernel>;

std::size_t count(const Timed& timed, KernelKind kind) {
  return static_cast<std::size_t>(std::count_if(
      timed.begin(), timed.end(), [&](const auto& one) { return one.kernel.kind == kind; }));
}

}  // namespace

AttentionModel fit_attention_model(const Device& device, const Timed& timed, Dtype dtype,
                                   const std::vector<Prior>& known) {
  std::set<std::int64_t> dims;
  bool causal = false;
  for (const TimedKernel& one : timed) {
    dims.insert(one.kernel.dims[5]);
    causal = causal || one.kernel.causal;
  }
  const auto model_of = [&](const std::vector<double>& x) {
    return AttentionModel{.head_dims = {dims.begin(), dims.end()},
                          .efficiency = {x.begin() + 4, x.end()},
                          .s0 = x[0],
                          .causal_s0_factor = x[1],
                          .backward_over_forward = x[2],
                          .overhead = Seconds(x[3])};
  };
  const bool backward = count(timed, KernelKind::kFlashAttentionBackward) > 0;
  std::vector<Prior> priors = {
      {.name = "s0", .centre = 100, .sigma = 1.5, .lower = 0.01, .upper = 5000},
      {.name = "causal_s0_factor",
       .centre = 3,
       .sigma = causal ? 0.5 : 1e-6,
       .lower = 1,
       .upper = 20},
      {.name = "backward_over_forward",
       .centre = 2.5,
       .sigma = backward ? 0.5 : 1e-6,
       .lower = 1,
       .upper = 10},
      {.name = "overhead", .centre = 3e-6, .sigma = 1.5, .lower = 1e-8, .upper = 1e-3}};
  for (const std::int64_t dim : dims)
    priors.push_back({.name = "efficiency " + std::to_string(dim),
                      .centre = 0.4,
                      .sigma = 0.8,
                      .lower = 0.001,
                      .upper = 1});
  return model_of(fit_kernels(
      device, timed, priors,
      [&](DeviceProfile& profile, const auto& values) {
        profile.attention[static_cast<std::size_t>(dtype)] = {model_of(values)};
      },
      known));
}

ConvolutionModel fit_convolution_model(const Device& device, const Timed& timed, Dtype dtype,
                                       const std::vector<Prior>& known) {
  const auto model_of = [&](const std::vector<double>& x) {
    return ConvolutionModel{.forward_efficiency = x[0],
                            .dgrad_efficiency = x[0] * x[1],
                            .wgrad_efficiency = x[0] * x[2],
                            .memory_efficiency = x[3],
                            .channels0 = x[4],
                            .positions0 = x[5],
                            .winograd_gain = x[6],
                            .overhead = Seconds(x[7])};
  };
  const auto sigma_of = [&](KernelKind kind) { return count(timed, kind) > 0 ? 0.5 : 1e-6; };
  const std::vector<Prior> priors = {
      {.name = "efficiency", .centre = 0.5, .sigma = 1, .lower = 1e-3, .upper = 1.5},
      {.name = "dgrad / forward",
       .centre = 1,
       .sigma = sigma_of(KernelKind::kConvolutionDgrad),
       .lower = 0.05,
       .upper = 1.3},
      {.name = "wgrad / forward",
       .centre = 1,
       .sigma = sigma_of(KernelKind::kConvolutionWgrad),
       .lower = 0.05,
       .upper = 1.3},
      {.name = "memory_efficiency", .centre = 0.6, .sigma = 0.7, .lower = 1e-3, .upper = 1.5},
      {.name = "channels0", .centre = 20, .sigma = 1.5, .lower = 1e-3, .upper = 1e4},
      {.name = "positions0", .centre = 1000, .sigma = 2, .lower = 1e-3, .upper = 1e6},
      {.name = "winograd_gain", .centre = 1.5, .sigma = 0.4, .lower = 1, .upper = 4},
      {.name = "overhead", .centre = 3e-6, .sigma = 1.5, .lower = 1e-8, .upper = 1e-3}};
  return model_of(fit_kernels(
      device, timed, priors,
      [&](DeviceProfile& profile, const auto& values) {
        profile.convolution[static_cast<std::size_t>(dtype)] = model_of(values);
      },
      known));
}

}  // namespace stepcast
