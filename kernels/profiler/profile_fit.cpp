#include "kernels/profiler/profile_fit.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>

#include "kernels/profiler/memory_fits.h"
#include "sim/apps/fit/calibration/kernels/gemm_fit.h"
#include "sim/apps/fit/calibration/kernels/kernel_fit.h"
#include "sim/apps/fit/calibration/kernels/model_fits.h"
#include "sim/base/error.h"
#include "sim/base/numerics/statistics.h"
#include "sim/cost/kernel_costs.h"

namespace stepcast {
namespace {

constexpr std::size_t kLeastGemms = 8;
constexpr std::size_t kLeastAttentions = 4;
constexpr std::size_t kLeastConvolutions = 8;
/// With fewer shapes than these, a base profile's model is adjusted or kept, not replaced. The
/// quick grid of a GPU has 100 and 96.
constexpr std::size_t kGemmsOfGrid = 80, kAttentionsOfGrid = 64;
/// The sigma of a model that too few shapes determine.
constexpr double kUnderdeterminedSigma = 0.3;
/// Two profiles of one machine differ by this much at the least.
constexpr double kLeastSigma = 0.02;

using Timed = std::vector<TimedKernel>;

/// Returns the kernels that are held out, or the others. The smallest and the largest kernel bound
/// what a model may be asked for: they are always fitted.
Timed picked(const Timed& timed, bool held_out) {
  const auto [least, most] = std::ranges::minmax_element(
      timed, {}, [](const TimedKernel& one) { return bytes_of(one.kernel); });
  Timed some;
  for (const TimedKernel& one : timed) {
    const bool is_bound = one.kernel == least->kernel || one.kernel == most->kernel;
    if ((is_held_out(one.kernel) && !is_bound) == held_out) some.push_back(one);
  }
  return some;
}

ModelError judged(std::string name, std::size_t fitted, std::size_t held_out,
                  const std::vector<double>& errors) {
  ModelError error{.name = std::move(name), .fitted = fitted, .held_out = held_out};
  if (errors.empty()) return error;
  const ErrorSummary summary = summarize(errors);
  error.median_abs = summary.median_abs;
  error.p90_abs = summary.p90_abs;
  error.bias = summary.bias;
  return error;
}

/// Small products are told apart: their time is hardly that of their work.
std::string class_of(const Kernel& kernel) {
  switch (info(kernel.kind).family) {
    case KernelFamily::kGemm:
    case KernelFamily::kBatchedGemm:
      return std::min({kernel.dims[0], kernel.dims[1], kernel.dims[2]}) >= 512
                 ? "products, m, n, k >= 512"
                 : "products, smaller";
    case KernelFamily::kAttention:
      return "attention";
    case KernelFamily::kConvolution:
      return "convolutions";
    case KernelFamily::kMemoryBound:
      return "memory-bound";
    case KernelFamily::kMixer:
      return "token mixers";
  }
  throw InternalError("unhandled kernel family");
}

/// Fits without the shapes held out, judges on those, and fits again with all.
class Fitter {
 public:
  Fitter(const Device& device, FittedProfile& result) : device_(device), result_(result) {}

  template <typename Fit>  // fit(timed, profile) sets the model in the profile
  ModelError fit(std::string name, const Timed& timed, std::size_t least, Fit fit) {
    Timed seen = picked(timed, false), unseen = picked(timed, true);
    if (seen.size() < least) seen = timed, unseen.clear();
    DeviceProfile trial = result_.profile;
    fit(seen, trial);
    const std::vector<double> errors = errors_of(device_, trial, unseen.empty() ? seen : unseen);
    ModelError error = judged(std::move(name), seen.size(), unseen.size(), errors);
    error.is_attention_model = info(timed.front().kernel.kind).family == KernelFamily::kAttention;
    fit(timed, result_.profile);
    result_.errors.push_back(error);
    for (const TimedKernel& one : seen) ++classes_[class_of(one.kernel)].fitted;
    for (std::size_t i = 0; i < unseen.size(); ++i)
      classes_[class_of(unseen[i].kernel)].held_out.push_back(errors[i]);
    return error;
  }

  /// A line over the shapes held out of each class of kernels, and one over all of them.
  void add_totals() {
    Class all;
    for (const auto& [name, one] : classes_) {
      add_line(name, one);
      all.fitted += one.fitted;
      all.held_out.insert(all.held_out.end(), one.held_out.begin(), one.held_out.end());
    }
    add_line("all of them", all);
  }

 private:
  struct Class {
    std::size_t fitted = 0;
    std::vector<double> held_out;  ///< signed errors
  };
  void add_line(const std::string& name, const Class& of) {
    if (!of.held_out.empty())
      result_.errors.push_back(judged(name, of.fitted, of.held_out.size(), of.held_out));
  }

  const Device& device_;
  FittedProfile& result_;
  std::map<std::string, Class> classes_;
};

double sigma_of(const ModelError& error, std::size_t least = 0) {
  // The 90 % quantile of |error| of a normal distribution lies at 1.645 sigma.
  return std::clamp(error.p90_abs / 1.645,
                    error.fitted < least ? kUnderdeterminedSigma : kLeastSigma, 1.0);
}

void fit_products(const Device& device, const Timed& timed, Dtype dtype, Fitter& fitter,
                  FittedProfile& result) {
  auto& model = result.profile.gemm[static_cast<std::size_t>(dtype)];
  // Chosen without the shapes that judge it, and kept when all are fitted.
  std::optional<GemmForm> form;
  const ModelError error = fitter.fit("gemm " + std::string(name_of(dtype)), timed, kLeastGemms,
                                      [&](const Timed& some, DeviceProfile& profile) {
                                        if (!form) form = choose_gemm_form(device, some, dtype);
                                        profile.gemm[static_cast<std::size_t>(dtype)] =
                                            fit_gemm_model(device, some, dtype, *form);
                                      });
  if (form == GemmForm::kWaves) result.errors.back().name += ", in waves";
  model->grade = Grade::kFitted;
  model->relative_sigma = sigma_of(error, kLeastGemms);
}

void fit_attentions(const Device& device, const Timed& timed, Dtype dtype, Fitter& fitter,
                    FittedProfile& result) {
  const ModelError error =
      fitter.fit("attention " + std::string(name_of(dtype)), timed, kLeastAttentions,
                 [&](const Timed& some, DeviceProfile& profile) {
                   profile.attention[static_cast<std::size_t>(dtype)] = {
                       fit_attention_model(device, some, dtype)};
                 });
  AttentionModel& model = result.profile.attention[static_cast<std::size_t>(dtype)].front();
  model.implementation = result.profile.kernel_library;
  model.grade = Grade::kFitted;
  model.relative_sigma = sigma_of(error, kLeastAttentions);
}

void fit_convolutions(const Device& device, const Timed& timed, Dtype dtype, Fitter& fitter,
                      FittedProfile& result) {
  const ModelError error =
      fitter.fit("convolution " + std::string(name_of(dtype)), timed, kLeastConvolutions,
                 [&](const Timed& some, DeviceProfile& profile) {
                   profile.convolution[static_cast<std::size_t>(dtype)] =
                       fit_convolution_model(device, some, dtype);
                 });
  ConvolutionModel& model = *result.profile.convolution[static_cast<std::size_t>(dtype)];
  model.grade = Grade::kFitted;
  model.relative_sigma = sigma_of(error, kLeastConvolutions);
}

/// The GEMM model describes aligned operands and equal groups. Other GEMMs count as points only.
bool follows_gemm_model(const TimedKernel& one) {
  return info(one.kernel.kind).family != KernelFamily::kGemm ||
         (one.kernel.dims[3] <= 1 && !has_unaligned_widths(one.kernel));
}

void fit_gemms_over(const DeviceProfile& base, const Device& device, Timed timed, Dtype dtype,
                    Fitter& fitter, FittedProfile& result) {
  const auto d = static_cast<std::size_t>(dtype);
  if (!base.gemm[d]) return fit_products(device, timed, dtype, fitter, result);
  std::erase_if(timed, std::not_fn(follows_gemm_model));
  Timed sustained = timed;
  std::erase_if(sustained, [](const auto& one) { return one.condition != Condition::kTraining; });
  if (sustained.size() >= kGemmsOfGrid) return fit_products(device, timed, dtype, fitter, result);
  if (sustained.size() < kLeastGemms) return;
  fitter.fit("gemm " + std::string(name_of(dtype)), sustained, kLeastGemms,
             [&](const Timed& some, DeviceProfile& profile) {
               profile.gemm[d] = refit_gemm_model(device, some, dtype, *base.gemm[d]);
             });
}

/// Returns `model` with each pass scaled by the median of its measured over its predicted times.
AttentionModel scaled_to_times(AttentionModel model, const Device& device, const Timed& timed) {
  DeviceProfile profile;
  profile.attention[static_cast<std::size_t>(timed.front().kernel.dtype)] = {model};
  const std::vector<double> errors = errors_of(device, profile, timed);
  std::vector<double> forward, backward;
  for (std::size_t i = 0; i < timed.size(); ++i)
    (timed[i].kernel.kind == KernelKind::kFlashAttentionForward ? forward : backward)
        .push_back(1 / (1 + errors[i]));
  const double slower = median(forward.empty() ? backward : forward);
  for (double& rate : model.efficiency) rate = std::min(rate / slower, 1.0);
  model.overhead = model.overhead * slower;
  if (!backward.empty())
    model.backward_over_forward =
        std::clamp(model.backward_over_forward * median(backward) / slower, 1.0, 10.0);
  return model;
}

void fit_attentions_over(const DeviceProfile& base, const Device& device, const Timed& timed,
                         Dtype dtype, Fitter& fitter, FittedProfile& result) {
  const std::string name = result.profile.kernel_library;
  const AttentionModel* known = find_attention(base, dtype, name);
  if (known == nullptr) known = find_attention(base, dtype, "");
  if (known == nullptr || timed.size() >= kAttentionsOfGrid)
    return fit_attentions(device, timed, dtype, fitter, result);
  AttentionModel start = *known;
  if (start.implementation != name) start.grade = worst(start.grade, Grade::kTransferred);
  start.implementation = name;
  fitter.fit(
      "attention " + std::string(name_of(dtype)), timed, kLeastAttentions,
      [&](const Timed& some, DeviceProfile& profile) {
        profile.attention[static_cast<std::size_t>(dtype)] = {scaled_to_times(start, device, some)};
      });
}

void fit_memory_kernels(const Timed& timed, Fitter& fitter, FittedProfile& result) {
  std::map<KernelKind, Timed> by_kind;
  for (const TimedKernel& one : timed) by_kind[one.kernel.kind].push_back(one);
  std::vector<double> sigmas;
  for (const auto& [kind, some] : by_kind) {
    const ModelError error = fitter.fit(
        std::string(info(kind).name), some, 2, [](const Timed& seen, DeviceProfile& profile) {
          profile.memory_kernels.push_back(fit_memory_kernel_model(seen));
        });
    sigmas.push_back(sigma_of(error));
  }
  result.profile.memory_grade = Grade::kFitted;
  result.profile.memory_relative_sigma = median(sigmas);
}

/// The convolutions that are timed on a GPU are not those of frameworks, so they get a model only
/// if `base` cannot predict them at all. FP32 and TF32 have stand-ins.
bool fits_convolutions(const DeviceProfile* base, Dtype dtype, std::size_t shapes) {
  if (base == nullptr) return shapes >= kLeastConvolutions;
  return size_of(dtype) != 4 && !base->convolution[static_cast<std::size_t>(dtype)];
}

/// A burst belongs to the point of its kernel, where that is one.
void add_points(const Timed& timed, double within, DeviceProfile& profile) {
  for (const TimedKernel& one : timed)
    if (one.disagreement <= within && one.condition == Condition::kTraining)
      profile.points.set({.kernel = one.kernel,
                          .time = one.time,
                          .relative_sigma = std::max(one.disagreement, kLeastSigma),
                          .condition = one.stage});
  for (const TimedKernel& one : timed) {
    if (one.disagreement > within || one.condition == Condition::kTraining) continue;
    const MeasuredKernel* const found = profile.points.find(one.kernel);
    if (found == nullptr) continue;
    MeasuredKernel point = *found;
    point.burst = one.time;
    profile.points.set(point);
  }
}

}  // namespace

bool is_held_out(const Kernel& kernel) { return shape_hash(kernel) % 5 < 2; }

FittedProfile fit_profile(const Device& device, const std::vector<TimedKernel>& timed,
                          double points_within, const std::string& kernel_library,
                          const DeviceProfile* base) {
  std::map<std::pair<KernelFamily, Dtype>, Timed> families;
  for (const TimedKernel& one : timed) {
    KernelFamily family = info(one.kernel.kind).family;
    if (family == KernelFamily::kBatchedGemm) family = KernelFamily::kGemm;
    const bool streams = family == KernelFamily::kMemoryBound;
    families[{family, streams ? Dtype::kFp32 : one.kernel.dtype}].push_back(one);
  }
  FittedProfile result;
  result.profile.device = device.name;
  result.profile.kernel_library = kernel_library;
  Fitter fitter(device, result);
  for (const auto& [key, some] : families) {
    const auto& [family, dtype] = key;
    if (family == KernelFamily::kGemm && base)
      fit_gemms_over(*base, device, some, dtype, fitter, result);
    else if (family == KernelFamily::kGemm && some.size() >= kLeastGemms)
      fit_products(device, some, dtype, fitter, result);
    if (family == KernelFamily::kAttention && base)
      fit_attentions_over(*base, device, some, dtype, fitter, result);
    else if (family == KernelFamily::kAttention && some.size() >= kLeastAttentions)
      fit_attentions(device, some, dtype, fitter, result);
    if (family == KernelFamily::kConvolution && fits_convolutions(base, dtype, some.size()))
      fit_convolutions(device, some, dtype, fitter, result);
    if (family == KernelFamily::kMemoryBound) {
      set_memory_defaults(device, some, result.profile);
      fit_memory_kernels(some, fitter, result);
    }
  }
  fitter.add_totals();
  add_points(timed, points_within, result.profile);
  if (result.errors.empty() && result.profile.points.empty())
    throw Error(ErrorKind::kUnsupported,
                "nothing to fit: of " + std::to_string(timed.size()) +
                    " timed kernels none is a usable point; run the profile longer");
  return result;
}

void fit_missing_attention(const Device& device, const std::vector<TimedKernel>& timed,
                           DeviceProfile& profile) {
  std::map<Dtype, Timed> missing;
  for (const TimedKernel& one : timed)
    if (info(one.kernel.kind).family == KernelFamily::kAttention &&
        find_attention(profile, one.kernel.dtype, "") == nullptr)
      missing[one.kernel.dtype].push_back(one);
  FittedProfile result;
  result.profile = std::move(profile);
  Fitter fitter(device, result);
  for (const auto& [dtype, some] : missing) fit_attentions(device, some, dtype, fitter, result);
  profile = std::move(result.profile);
}

}  // namespace stepcast
