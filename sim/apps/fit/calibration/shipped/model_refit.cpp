#include "sim/apps/fit/calibration/shipped/model_refit.h"

#include "sim/apps/fit/calibration/kernels/gemm_fit.h"
#include "sim/apps/fit/calibration/kernels/model_fits.h"
#include "sim/base/printed.h"
#include "sim/cost/mixer_costs.h"

namespace stepcast {
namespace {

// The priors for GPUs, each as {name, center, sigma, lower bound, upper bound}. Most benchmark
// tables time only the forward pass, so the priors come from the GPU tables that also time the
// backward pass. In those, attention backward takes 2.5 to 3.3 times as long as forward.
const std::vector<Prior> kGpuAttention = {{"causal_s0_factor", 4, 0.15, 1, 20},
                                          {"backward_over_forward", 2.9, 0.075, 1.5, 6},
                                          {"overhead", 5e-6, 0.75, 0.5e-6, 30e-6}};
const std::vector<Prior> kGpuConvolution = {{"dgrad / forward", 0.8, 0.2, 0.2, 1.2},
                                            {"wgrad / forward", 0.8, 0.2, 0.2, 1.2},
                                            {"memory_efficiency", 0.7, 0.2, 0.1, 1.2},
                                            {"winograd_gain", 1.8, 0.3, 1, 4},
                                            {"overhead", 5e-6, 0.7, 0.5e-6, 60e-6}};

/// Fits the three parameters of a MixerModel to timings of recurrent scans or sparse attention:
/// overhead, throughput and time per sequential step.
RefittedModel refit_mixer(const Device& device, const std::vector<TimedKernel>& timed,
                          const JsonValue& old) {
  const auto times_of = [device, old](const std::vector<TimedKernel>& kernels,
                                      const std::vector<double>& x) {
    MixerModel model;
    if (const auto tile = old.member("head_tile")) model.head_tile = tile->as_integer().value_or(1);
    model.overhead = Seconds(x[0]), model.rate = x[1], model.step_time = Seconds(x[2]);
    std::vector<double> times;
    for (const TimedKernel& one : kernels)
      times.push_back(mixer_time(one.kernel, device, model).value());
    return times;
  };
  const auto times_at = [&](const std::vector<double>& x) { return times_of(timed, x); };
  FitData data;
  for (const TimedKernel& one : timed) data.measured.push_back(one.time.value());
  // Start from the throughput that reproduces the longest measured time when the overhead and the
  // time per step are zero.
  const auto longest = std::ranges::max_element(data.measured);
  const double rate =
      times_at({0, 1, 0})[static_cast<std::size_t>(longest - data.measured.begin())] / *longest;
  const std::vector<double> x = fit_pointwise({{"overhead", 10e-6, 2, 1e-8, 1e-3},
                                               {"rate", rate, 1, rate / 10, rate * 10},
                                               {"step_time", 5e-9, 2, 1e-11, 1e-6}},
                                              data, times_at);
  const bool has_steps = times_at({0, rate, 1}) != times_at({0, rate, 0});
  return {parse_json(printed(R"({"overhead": "%f us", "rate": %f, "step_time": "%f ns"})",
                             x[0] * 1e6, x[1] / 1e12, has_steps ? x[2] * 1e9 : 0),
                     "fit")
              .root(),
          [times_of, x](const std::vector<TimedKernel>& others) {
            std::vector<double> errors = times_of(others, x);
            for (std::size_t i = 0; i < errors.size(); ++i)
              errors[i] = errors[i] / others[i].time.value() - 1;
            return errors;
          }};
}

}  // namespace

RefittedModel refit_model(const Device& device, const std::vector<TimedKernel>& timed,
                          const JsonValue& old, const DeviceProfile& profile) {
  const Kernel& kernel = timed.front().kernel;
  const KernelFamily family = info(kernel.kind).family;
  if (family == KernelFamily::kMixer) return refit_mixer(device, timed, old);
  const auto dtype = static_cast<std::size_t>(kernel.dtype);
  DeviceProfile fitted;
  fitted.device = device.name;
  std::vector<std::string_view> keys = {"gemm", name_of(kernel.dtype)};
  if (family == KernelFamily::kAttention) {
    keys[0] = "attention";
    fitted.attention[dtype] = {fit_attention_model(device, timed, kernel.dtype, kGpuAttention)};
  } else if (family == KernelFamily::kConvolution) {
    keys[0] = "convolution";
    fitted.convolution[dtype] = fit_convolution_model(device, timed, kernel.dtype, kGpuConvolution);
  } else if (family == KernelFamily::kMemoryBound) {
    keys = {"memory", "kernels", info(kernel.kind).name};
    const auto apply = [&](DeviceProfile& to, const std::vector<double>& x) {
      to.memory_overhead = profile.memory_overhead;
      to.memory_kernels = {{.kind = kernel.kind, .efficiency = x[0]}};
    };
    apply(fitted, fit_kernels(device, timed, {{"efficiency", 0.7, 1, 0.01, 1.5}}, apply));
  } else {
    fitted.gemm[dtype] = fit_gemm_model(device, timed, kernel.dtype, GemmForm::kWaves,
                                        profile.gemm[dtype].value_or(GemmModel()));
  }
  JsonWriter json;
  write_device_profile(json, fitted, "");
  JsonValue figures = parse_json(json.text(), "fit").root();
  for (const std::string_view key : keys) figures = figures.member(key).value();
  return {figures, [=](const std::vector<TimedKernel>& others) {
            return errors_of(device, fitted, others);
          }};
}

}  // namespace stepcast
