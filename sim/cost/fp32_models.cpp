#include "sim/cost/fp32_models.h"

#include <algorithm>

namespace stepcast {
namespace {

/// Returns a kernel time model for TF32 by reusing the one for bf16, or else fp16, since all three
/// run on the same tensor cores. The result is marked as assumed (Grade::kAssumed), and its
/// uncertainty is at least kLeastSigma.
template <typename Model>
std::optional<Model> tf32_from_16_bits(const std::array<std::optional<Model>, kNumDtypes>& models) {
  constexpr double kLeastSigma = 0.15;
  std::optional<Model> model = models[static_cast<std::size_t>(Dtype::kBf16)];
  if (!model) model = models[static_cast<std::size_t>(Dtype::kFp16)];
  if (!model) return std::nullopt;
  model->grade = Grade::kAssumed;
  model->relative_sigma = std::max(model->relative_sigma, kLeastSigma);
  return model;
}

}  // namespace

std::optional<GemmModel> assumed_gemm(const DeviceProfile& profile, const Device& device,
                                      Dtype dtype) {
  if (dtype == Dtype::kTf32) return tf32_from_16_bits(profile.gemm);
  if (dtype != Dtype::kFp32) return std::nullopt;
  // The parameters are the medians of the FP32 fits for P100, V100, A100 and H100. The exception is
  // `efficiency`: it is set below the 0.80 to 0.93 of those GPUs, since most other GPUs have a
  // smaller power budget per FP32 unit.
  GemmModel model{.efficiency = 0.7,
                  .memory_efficiency = 0.8,
                  .k0 = 70,
                  .burst_gain = 0.13,
                  .overhead = Seconds(4e-6),
                  .wgrad_efficiency = 0.96,
                  .relative_sigma = 0.3};
  if (device.num_sms > 0) model.waves = TileWaves{.hardness = 0.36, .tile0 = 13};
  return model;
}

std::optional<ConvolutionModel> assumed_convolution(const DeviceProfile& profile, Dtype dtype) {
  // The FP32 parameters were fitted to V100 measurements. The efficiencies are lowered, because
  // most other GPUs have a smaller power budget per FP32 unit.
  if (dtype == Dtype::kFp32)
    return ConvolutionModel{.forward_efficiency = 0.68,
                            .dgrad_efficiency = 0.57,
                            .wgrad_efficiency = 0.59,
                            .memory_efficiency = 0.58,
                            .channels0 = 0.5,
                            .positions0 = 360,
                            .winograd_gain = 2.3,
                            .overhead = Seconds(27e-6),
                            .relative_sigma = 0.45};
  if (dtype != Dtype::kTf32) return std::nullopt;
  std::optional<ConvolutionModel> model = tf32_from_16_bits(profile.convolution);
  // Triple the memory time, because cuDNN converts the tensor layout before and after the
  // convolution.
  if (model) model->memory_efficiency /= 3;
  return model;
}

std::optional<AttentionModel> assumed_attention(const DeviceProfile& profile, const Device& device,
                                                Dtype dtype) {
  if (size_of(dtype) != 4 || device.peak(dtype).value() <= 0) return std::nullopt;
  // FP32 attention uses the memory-efficient attention kernel. Cap its efficiency at that of
  // FlashAttention-2 on this GPU: both kernels were written for Ampere, so they lose equally much
  // on later GPUs.
  double efficiency = 0.45;
  if (const AttentionModel* flash = find_attention(profile, Dtype::kBf16, "FA2"))
    efficiency = std::min(efficiency, flash->efficiency.front());
  // On GPUs with TF32, the memory-efficient attention kernel emulates an FP32 GEMM with three TF32
  // GEMMs, regardless of PyTorch's allow_tf32 setting.
  const FlopsPerSec peak = std::max(device.peak(Dtype::kFp32), device.peak(Dtype::kTf32) / 3.0);
  const double of_peak = efficiency * (peak / device.peak(dtype));
  return AttentionModel{.head_dims = {64},
                        .efficiency = {of_peak},
                        .s0 = 130,
                        .causal_s0_factor = 4,
                        .backward_over_forward = 2.9,
                        .overhead = Seconds(30e-6),
                        .relative_sigma = 0.5};
}

}  // namespace stepcast
