#include "kernels/profiler/profile_overlay.h"

#include <algorithm>

namespace stepcast {
namespace {

/// Returns the kernel time models of `base`, relabeled as a profile of `device` and without the
/// times of individual kernels. If `base` was measured on a different device, each model's
/// reliability grade is capped at Grade::kTransferred.
DeviceProfile models_for_device(DeviceProfile base, const Device& device) {
  const Grade best = is_timed_on(base, device.name) ? Grade::kMeasured : Grade::kTransferred;
  for (std::size_t d = 0; d < kNumDtypes; ++d) {
    if (auto& model = base.gemm[d]) model->grade = worst(model->grade, best);
    if (auto& model = base.convolution[d]) model->grade = worst(model->grade, best);
    for (AttentionModel& model : base.attention[d]) model.grade = worst(model.grade, best);
  }
  base.memory_grade = worst(base.memory_grade, best);
  base.device = device.name;
  base.same_as.clear();
  base.also_for.clear();
  base.points = base.cudnn_points = {};
  return base;
}

void overlay_own_kernels(const DeviceProfile& measured, DeviceProfile& profile) {
  LibraryModels library{.memory_kernels = measured.memory_kernels,
                        .memory_overhead = measured.memory_overhead,
                        .memory_relative_sigma = measured.memory_relative_sigma};
  for (std::size_t d = 0; d < kNumDtypes; ++d) {
    if (measured.gemm[d]) profile.gemm[d] = measured.gemm[d];
    if (measured.convolution[d]) profile.convolution[d] = measured.convolution[d];
    if (!measured.attention[d].empty()) library.attention[d] = measured.attention[d].front();
  }
  profile.kernel_library = measured.kernel_library;
  profile.library = std::move(library);
  profile.points = measured.points;
}

/// Replaces the time models for cuDNN attention in `profile` with those in `measured`. Each model
/// keeps its position in the list, because the first entry is the default for software stacks that
/// name no attention implementation.
void overlay_cudnn(const DeviceProfile& measured, DeviceProfile& profile) {
  for (std::size_t d = 0; d < kNumDtypes; ++d) {
    if (measured.attention[d].empty()) continue;
    std::vector<AttentionModel>& models = profile.attention[d];
    const auto old = std::ranges::find(models, kCudnnAttention, &AttentionModel::implementation);
    (old == models.end() ? models.emplace_back() : *old) = measured.attention[d].front();
  }
  profile.cudnn_points = measured.points;
}

}  // namespace

FittedProfile overlay_profile(const DeviceProfile& base, const Device& device,
                              const ProfileRun& run, double points_within) {
  const DeviceProfile start = models_for_device(base, device);
  const FittedProfile own = fit_profile(device, run.timed, points_within, "stepcast", &start);
  FittedProfile result{.profile = start, .errors = own.errors};
  overlay_own_kernels(own.profile, result.profile);
  result.profile.library->launch_time = run.launch_time;
  if (run.cudnn.empty()) return result;

  const std::string name(kCudnnAttention);
  const FittedProfile cudnn = fit_profile(device, run.cudnn, points_within, name, &start);
  overlay_cudnn(cudnn.profile, result.profile);
  auto place = result.errors.begin();
  for (ModelError error : cudnn.errors) {
    // From the cuDNN fit, report only the error of each attention model. Skip the summary entries,
    // which would repeat the same information.
    if (!error.is_attention_model) continue;
    error.name += ", " + name;
    place = result.errors.insert(place, std::move(error)) + 1;
  }
  return result;
}

}  // namespace stepcast
