#include "sim/cost/captured_profile.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include "sim/cost/kernel_costs.h"

namespace stepcast {
namespace {

/// Memory-bound kernels draw this share of the power limit: 0.60 to 0.79 on A40, L40, H200, B200
/// and GB200 [gpu-benches; aiconfigurator].
constexpr double kMemoryBoundPower = 0.7;
/// The highest fraction of the peak FLOP/s that a GEMM reaches at the boost clock
/// [estimate-train-time, A100].
constexpr double kMaxBoostedEfficiency = 0.96;
constexpr std::int64_t kAttentionTile = 128;

/// Returns the speedup of GEMMs over their sustained throughput when they run for the fraction
/// `load` of the time. The GPU limits the mean power over many kernels, so memory-bound kernels
/// leave headroom for a higher clock. Power grows with about the square of the clock, so a GEMM at
/// the full boost clock draws (1 + burst_gain)^2 times the limit.
double boost_of(const GemmModel& model, double load) {
  const double burst = 1 + model.burst_gain;
  const double power = load * burst * burst + (1 - load) * kMemoryBoundPower;
  return std::max(1.0, std::min(burst / std::sqrt(std::max(power, 1.0)),
                                kMaxBoostedEfficiency / model.efficiency));
}

/// Adds an assumed fp16 attention model if `profile` has none. On GPUs before Ampere, PyTorch's
/// SDPA runs its memory-efficient kernel, for which no profile has measurements.
void assume_attention_in_fp16(DeviceProfile& profile) {
  std::vector<AttentionModel>& models = profile.attention[static_cast<std::size_t>(Dtype::kFp16)];
  if (models.empty())
    models.push_back({.head_dims = {64},
                      .efficiency = {0.3},
                      .s0 = 130,
                      .causal_s0_factor = 4,
                      .backward_over_forward = 3.5,
                      .overhead = Seconds(30e-6),
                      .relative_sigma = 0.5});
}

/// Caps the fixed overhead of the GEMM and attention models at twice `of_gemm`, the overhead of a
/// 16-bit GEMM. Some published timings include the CPU's launch time, which a captured step already
/// counts separately. 16-bit GEMMs serve as the reference because they were timed with CUDA graphs,
/// so their overhead includes no CPU time.
void limit_overheads(DeviceProfile& profile, Seconds of_gemm) {
  const Seconds most = of_gemm * 2.0;
  for (std::optional<GemmModel>& gemm : profile.gemm)
    if (gemm) gemm->overhead = std::min(gemm->overhead, most);
  for (std::vector<AttentionModel>& models : profile.attention)
    for (AttentionModel& model : models) model.overhead = std::min(model.overhead, most);
}

}  // namespace

DeviceProfile captured_profile(DeviceProfile profile, const Device& device,
                               double tensor_core_load) {
  assume_attention_in_fp16(profile);
  const std::optional<GemmModel> half = profile.gemm[static_cast<std::size_t>(Dtype::kFp16)];
  if (device.generation == "cpu" || !half) return profile;
  for (std::vector<AttentionModel>& models : profile.attention)
    for (AttentionModel& model : models) model.tile = kAttentionTile;
  limit_overheads(profile, half->overhead);
  // GEMMs run at a higher clock if the rest of the step draws little power. This boost depends on
  // the power limit, so apply it only if the GEMM model was fitted on this GPU.
  if (!is_timed_on(profile, device.name) || worst(half->grade, Grade::kFitted) != Grade::kFitted)
    return profile;
  const double boost = boost_of(*half, std::min(tensor_core_load, 1.0));
  for (std::size_t dtype = 0; dtype < kNumDtypes; ++dtype)
    if (profile.gemm[dtype] && static_cast<Dtype>(dtype) != Dtype::kFp32)
      profile.gemm[dtype]->efficiency *= boost;
  return profile;
}

Seconds tensor_core_time(const Kernel& kernel, const Device& device, const DeviceProfile& profile) {
  static const StackProfile kNoFactors;
  if (kernel.dtype == Dtype::kFp32 || info(kernel.kind).family == KernelFamily::kMemoryBound ||
      device.peak(kernel.dtype) == FlopsPerSec{})
    return Seconds(0);
  return flops_of(kernel) / large_gemm_rate(kernel.dtype, device, profile, kNoFactors);
}

}  // namespace stepcast
