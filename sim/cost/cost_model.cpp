#include "sim/cost/cost_model.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <utility>

#include "sim/base/numerics/statistics.h"
#include "sim/base/quantity_text.h"
#include "sim/compute/dims.h"
#include "sim/compute/operator_kernel.h"
#include "sim/cost/fp32_models.h"
#include "sim/cost/kernel_costs.h"
#include "sim/cost/mixer_costs.h"
#include "sim/cost/moe_costs.h"
#include "sim/cost/transfer.h"

namespace stepcast {
namespace {

/// Attention products of a head dimension that tensor cores can't load in 16-byte pieces fall back
/// to slow kernels (BLOOM's tuning log: head_dim mod 8).
bool misaligned(const Kernel& kernel) {
  if (size_of(kernel.dtype) != 2) return false;
  return kernel.dims[0] % 8 != 0 || kernel.dims[1] % 8 != 0 || kernel.dims[2] % 8 != 0;
}

/// How far the stack's kernel is from that of the profile.
double efficiency_of(const Kernel& kernel, const StackProfile& stack) {
  switch (info(kernel.kind).family) {
    case KernelFamily::kGemm:
      return gemm_efficiency_in(kernel.dtype, stack) *
             (further_experts(kernel) > 0 ? stack.expert_efficiency : 1) /
             (has_unaligned_widths(kernel) ? stack.unaligned_gemm_factor : 1);
    case KernelFamily::kBatchedGemm:
    case KernelFamily::kConvolution:
      return gemm_efficiency_in(kernel.dtype, stack);
    case KernelFamily::kAttention:
      return stack.attention_efficiency;
    case KernelFamily::kMemoryBound:
      return stack.memory_efficiency;
    case KernelFamily::kMixer:
      return 1;
  }
  throw InternalError("unhandled kernel family");
}

/// Returns the measured time of the kernel as `stack` runs it, or null if there is none.
const MeasuredKernel* point_for_stack(const Kernel& kernel, const DeviceProfile& profile,
                                      const StackProfile& stack) {
  const KernelFamily family = info(kernel.kind).family;
  if (same_implementation(profile, stack, family)) return profile.points.find(kernel);
  const bool cudnn =
      family == KernelFamily::kAttention && runs_cudnn_attention(profile, stack, kernel.dtype);
  return cudnn ? profile.cudnn_points.find(kernel) : nullptr;
}

Cost modelled_cost(const Kernel& kernel, const Device& device, const DeviceProfile& profile,
                   const StackProfile& stack, Condition condition) {
  switch (info(kernel.kind).family) {
    case KernelFamily::kGemm:
      return gemm_cost(kernel, device, profile, efficiency_of(kernel, stack), condition, stack);
    case KernelFamily::kBatchedGemm: {
      Cost cost =
          gemm_cost(kernel, device, profile, efficiency_of(kernel, stack), condition, stack);
      if (misaligned(kernel)) cost.time = cost.time * stack.misaligned_head_factor;
      return cost;
    }
    case KernelFamily::kAttention:
      return attention_cost(kernel, device, profile, stack);
    case KernelFamily::kConvolution:
      return convolution_cost(kernel, device, profile, stack);
    case KernelFamily::kMemoryBound:
      return memory_cost(kernel, device, profile, stack);
    case KernelFamily::kMixer:
      return mixer_cost(kernel, device, stack);
  }
  throw InternalError("unhandled kernel family");
}

/// Returns whether `profile` has or implies a model of a GEMM, an attention or a convolution.
bool has_tensor_core_model(const Kernel& kernel, const Device& device,
                           const DeviceProfile& profile) {
  const KernelFamily family = info(kernel.kind).family;
  if (device.peak(kernel.dtype) == FlopsPerSec{}) return false;
  const auto d = static_cast<std::size_t>(kernel.dtype);
  if (family == KernelFamily::kAttention) return !profile.attention[d].empty();
  if (family == KernelFamily::kConvolution)
    return profile.convolution[d] || assumed_convolution(profile, kernel.dtype);
  return (family == KernelFamily::kGemm || family == KernelFamily::kBatchedGemm) &&
         (profile.gemm[d] || assumed_gemm(profile, device, kernel.dtype));
}

/// Returns the factor by which the stack's kernel is faster than a point of the profile. In a
/// measured GPU profile, the efficiencies act on a point as on the model: they scale the
/// arithmetic, but neither the overhead nor the memory traffic. The point includes the cost of
/// unaligned rows and of small experts.
double efficiency_of_point(const Kernel& kernel, const Device& device, const DeviceProfile& profile,
                           StackProfile stack, Condition condition) {
  stack.expert_fixed_rows = 0;
  if (!profile.library || !has_tensor_core_model(kernel, device, profile)) {
    stack.unaligned_gemm_factor = 1;
    return efficiency_of(kernel, stack);
  }
  StackProfile bare = stack;
  bare.gemm_efficiency = bare.tensor_core_efficiency = 1;
  bare.expert_efficiency = bare.attention_efficiency = 1;
  return modelled_cost(kernel, device, profile, bare, condition).time /
         modelled_cost(kernel, device, profile, stack, condition).time;
}

/// Scales the CPU times of kernels to the measured time of a launch. The stacks of a kernel
/// library state them for a launch of 5 us (scenarios/stacks/stepcast-live-gpu.json).
void apply_launch_time(const DeviceProfile& profile, StackProfile& stack) {
  constexpr Seconds kNominalLaunch{5e-6};
  const LibraryModels* library = library_models(profile, stack);
  if (library == nullptr || !library->launch_time) return;
  for (Seconds* time : {&stack.issue_forward, &stack.issue_backward, &stack.issue_update})
    *time = *time * (*library->launch_time / kNominalLaunch);
}

/// The CPU time to dequantize a matrix from Python, in launches. With its kernels stubbed out,
/// bitsandbytes 0.43 took 5 launches' time more than a linear module, and 7 with quantized scales.
/// GPTQ, which unpacks its codes with PyTorch operators, is assumed to take as long.
constexpr double kDequantizeLaunches = 6;

/// Returns the kernels that the CPU launches for one kernel of a program.
double launches_in_stack(const Kernel& kernel, const StackProfile& stack) {
  using enum KernelKind;
  const KernelKind kind = kernel.kind;
  if (kind == kRmsNormForward || kind == kRmsNormBackward || kind == kRotaryForward ||
      kind == kRotaryBackward)
    return stack.norm_launches;
  if ((kind == kDequantizeWeights || kind == kDequantizeGptq) && stack.kernel_library.empty())
    return kDequantizeLaunches;
  return launches_of(kernel, stack) * scan_launches(kernel, stack);
}

/// Returns the linear modules, or their autograd nodes, that a kernel stands for. One node computes
/// both gradients. Adapters, routers and gates, which are narrow, are plain autograd functions.
double linear_modules(const Kernel& kernel, const StackProfile& stack) {
  if (kernel.kind != KernelKind::kGemmForward && kernel.kind != KernelKind::kGemmDgrad) return 0;
  constexpr std::int64_t kWidestPlainModule = 256;
  if (further_experts(kernel) == 0 &&
      std::min(kernel.dims[1], kernel.dims[2]) <= kWidestPlainModule)
    return 0;
  return 1 + (stack.grouped_gemm ? 0 : further_experts(kernel));
}

/// Waves go over SMs: without any, their number would be infinite or not a number.
void require_sms_for_waves(const Device& device, const DeviceProfile& profile) {
  if (device.num_sms > 0) return;
  for (std::size_t i = 0; i < profile.gemm.size(); ++i)
    if (profile.gemm[i] && profile.gemm[i]->waves)
      throw Error(ErrorKind::kUnsupported,
                  "device profile \"" + profile.name + "\": gemm." +
                      std::string(name_of(static_cast<Dtype>(i))) +
                      ".wave_hardness models GEMM wave quantization over SMs, but device " +
                      device.name + " has num_sms = " + std::to_string(device.num_sms) +
                      ": set the device's num_sms, or use m0 and n0 instead of wave_hardness");
}

/// Returns `stack` for kernel times that hold under the power limit `reference`. Tensor cores run
/// at the power limit, and power grows with about the square of the clock.
StackProfile power_limited(StackProfile stack, const Device& device, Watts reference) {
  if (stack.power_limit_watts == 0) return stack;
  const double clock = std::sqrt(power_limit_of(device, stack) / reference);
  stack.gemm_efficiency *= clock;
  stack.traced_gemm_efficiency *= clock;
  stack.attention_efficiency *= clock;
  return stack;
}

/// Returns the power limit under which the points were timed: the device's, unless one is stated.
Watts timed_power_limit(const DeviceProfile& profile, const Device& device) {
  std::string why;
  const auto stated = parse_quantity<Watts>(provenance_of(profile, kTimedPowerKey), why);
  return stated && *stated > Watts(0) ? *stated : device.power_limit;
}

std::tuple<KernelFamily, Dtype, bool> shape_class(const Kernel& kernel, bool grouped) {
  const KernelFamily family = info(kernel.kind).family;
  return {family == KernelFamily::kBatchedGemm ? KernelFamily::kGemm : family, kernel.dtype,
          grouped};
}

/// Returns the share of the GEMM time that a stack loses which it also loses on `device`.
double gemm_loss_share(const Device& device) {
  // Stacks are fitted to GPUs with at least this many FLOPs per byte, that of a V100.
  constexpr double kLeastFittedIntensity = 135;
  const double ratio = arithmetic_intensity(device, Dtype::kBf16) / kLeastFittedIntensity;
  return ratio > 0 && ratio < 1 && device.generation != "cpu" ? ratio : 1;
}

/// Replaces a call of cuBLAS, SDPA or batch norm by the kernel that it selects on `device`. The
/// profile's own attention stands for cuDNN without a mask, and for the memory-efficient kernel in
/// fp32 and before Ampere.
Kernel as_run_on(const Device& device, const StackProfile& stack, Kernel kernel) {
  if (is_operator(kernel.kind)) return kernel;
  const KernelFamily family = info(kernel.kind).family;
  if (family == KernelFamily::kGemm && stack.is_eager && has_unaligned_widths(kernel)) {
    const std::int64_t other = kernel.dims[kernel.kind == KernelKind::kGemmWgrad ? 0 : 2];
    return operator_kernel(unaligned_gemm_work(kernel, (kernel.dims[1] | other) % 2 == 0 ? 4 : 2));
  }
  const bool is_norm_backward = kernel.kind == KernelKind::kBatchNormBackward;
  if (stack.is_eager && (is_norm_backward || kernel.kind == KernelKind::kBatchNormForward)) {
    // With channels first, each channel has one thread block, which reads its inputs twice.
    const std::int64_t accesses =
        (is_norm_backward ? 5 : 3) * kernel.dims[0] * kernel.dims[1] * kernel.dims[2];
    return operator_kernel({.report_class = "norm",
                            .dtype = kernel.dtype,
                            .bytes = Bytes(accesses * size_of(kernel.dtype)),
                            .pass = info(kernel.kind).pass,
                            .cuda_kernel = CudaKernel::kChannelNorm,
                            .accesses = accesses,
                            .blocks = kernel.dims[1]});
  }
  if (family != KernelFamily::kAttention) return kernel;
  const std::optional<SdpaCall> call = sdpa_call(kernel);
  if (!call) return kernel;
  kernel.dims[9] = 0;
  const std::int64_t capability = find_generation(device.generation).lowest_capability;
  const bool is_cudnn =
      call->prefers_cudnn && capability >= 90 && attention_dims(kernel).head_dim <= 256;
  if (size_of(kernel.dtype) != 2 || capability < 80 || (is_cudnn && !call->is_masked))
    return kernel;
  return operator_kernel(sdpa_work(kernel, !is_cudnn, call->is_masked));
}

/// Returns `stack` with the CPU times of `host` and the GEMM efficiency on `device`.
StackProfile on_hardware(StackProfile stack, const Device& device, const HostSpeed& host) {
  speed_up_host(stack, host.cpu_speed);
  if (const double share = gemm_loss_share(device); share < 1)
    for (double* efficiency : {&stack.gemm_efficiency, &stack.tensor_core_efficiency})
      *efficiency = efficiency_at_intensity(*efficiency, share, 1);
  return stack;
}

}  // namespace

double scaled_gemm_efficiency(const StackProfile& stack, const Device& device, double factor) {
  const double share = gemm_loss_share(device);
  if (share == 1) return stack.gemm_efficiency * factor;
  const double on_device = efficiency_at_intensity(stack.gemm_efficiency, share, 1);
  return efficiency_at_intensity(on_device * factor, 1 / share, 1);
}

Watts power_limit_of(const Device& device, const StackProfile& stack) {
  if (stack.power_limit_watts == 0) return device.power_limit;
  const Watts limit(stack.power_limit_watts);
  if (limit <= device.idle_power || limit > device.power_limit)
    throw Error(ErrorKind::kInput, "stack.power_limit = " + to_text(limit) +
                                       " must be above the idle power of " + device.name + ", " +
                                       to_text(device.idle_power) + ", and at most its limit, " +
                                       to_text(device.power_limit));
  return limit;
}

CostModel::CostModel(Device device, DeviceProfile device_profile, NetworkProfile network,
                     StackProfile stack, Condition condition, HostSpeed host)
    : device_(std::move(device)),
      device_profile_(std::move(device_profile)),
      network_(for_generation(std::move(network), device_.generation)),
      stack_(on_hardware(std::move(stack), device_, host)),
      condition_(condition),
      host_(host) {
  require_sms_for_waves(device_, device_profile_);
  apply_launch_time(device_profile_, stack_);
  timed_stack_ = power_limited(stack_, device_, timed_power_limit(device_profile_, device_));
  stack_ = power_limited(std::move(stack_), device_, device_.power_limit);
  follow_points();
  // The hosts' CPUs limit TCP, so it loses nothing to the kernels that it overlaps with.
  if (network_.filled_line_rate == BytesPerSec{})
    network_.inter_efficiency *= stack_.network_efficiency;
  network_.ring_step_overhead = std::max(network_.ring_step_overhead, stack_.ring_step_overhead);
  by_node_network_ = for_by_node(network_, stack_);
  const double most = std::max(stack_.collective_sms, stack_.p2p_sms);
  if (most > 0 && most >= static_cast<double>(device_.num_sms))
    throw Error(ErrorKind::kUnsupported,
                "stack \"" + stack_.name + "\" lets communication occupy " + number_text(most) +
                    " SMs, but " + device_.name + " has " + std::to_string(device_.num_sms) +
                    ": lower collective_sms and p2p_sms");
}

Seconds CostModel::time_of_point(const MeasuredKernel& point) const {
  if (is_training_time(point)) return point.time / timed_stack_.traced_gemm_efficiency;
  const auto model_in = [&](Condition condition) {
    return modelled_cost(point.kernel, device_, device_profile_, {}, condition).time;
  };
  Seconds time = point.time;
  if (condition_ == Condition::kShortBenchmark)
    time = point.burst.value_or(time);
  else if (point.condition == TimedUnder::kBurst &&
           has_tensor_core_model(point.kernel, device_, device_profile_))
    time = time * (model_in(Condition::kTraining) / model_in(Condition::kShortBenchmark));
  return time /
         efficiency_of_point(point.kernel, device_, device_profile_, timed_stack_, condition_);
}

void CostModel::follow_points() {
  // A shorter kernel is mostly overhead, and does not show the throughput of other shapes.
  constexpr Seconds kShortestTypical{50e-6};
  std::map<std::pair<ShapeClass, bool>, std::vector<double>> ratios;
  for (const MeasuredKernels* points : {&device_profile_.points, &device_profile_.cudnn_points})
    for (const MeasuredKernel& point : points->all()) {
      const Kernel& shape = point.kernel;
      if (!has_tensor_core_model(shape, device_, device_profile_) ||
          point_for_stack(shape, device_profile_, stack_) != &point)
        continue;
      const bool grouped = further_experts(shape) > 0, in_training = is_training_time(point);
      timed_.try_emplace(shape_class(shape, false));
      // The profiler has fitted the models to its points, but the stack has the model of experts.
      if (!device_profile_.kernel_library.empty() && !grouped && !in_training) continue;
      const Seconds model =
          modelled_cost(shape, device_, device_profile_, timed_stack_, condition_).time;
      if (point.time >= kShortestTypical)
        ratios[{shape_class(shape, grouped), in_training}].push_back(time_of_point(point) / model);
    }
  // The times from training come last in each class, and so replace the others.
  for (const auto& [key, values] : ratios)
    timed_[key.first] = {.in_training = key.second, .over_model = median(values)};
}

Cost CostModel::kernel(const Kernel& kernel) const {
  Cost cost = estimate(kernel);
  // A CPU has other caches than L2, a measured duration is a fact, and a short benchmark may run
  // above the datasheet's clock.
  if (device_.generation != "cpu" && cost.grade != Grade::kMeasured &&
      condition_ == Condition::kTraining)
    cost.time = std::max(cost.time, roofline_time(kernel, device_, device_profile_, stack_));
  return cost;
}

Cost CostModel::estimate(const Kernel& asked) const {
  Kernel kernel = as_run_on(device_, stack_, asked);
  // The profile's time of a GEMM already has the effect of its alignment.
  if (kernel.kind != asked.kind && info(asked.kind).family == KernelFamily::kGemm &&
      point_for_stack(asked, device_profile_, stack_))
    kernel = asked;
  if (is_operator(kernel.kind))
    return operator_cost(kernel, device_, device_profile_, stack_, host_.link);
  const MeasuredKernel* point = point_for_stack(kernel, device_profile_, stack_);
  auto timed = timed_.find(shape_class(kernel, further_experts(kernel) > 0));
  if (timed == timed_.end()) timed = timed_.find(shape_class(kernel, false));
  const bool follows = timed != timed_.end();
  Cost cost;
  if (point && (!follows || !timed->second.in_training || is_training_time(*point))) {
    cost = {.time = time_of_point(*point),
            .grade = Grade::kMeasured,
            .relative_sigma = point->relative_sigma};
  } else {
    cost = modelled_cost(kernel, device_, device_profile_, follows ? timed_stack_ : stack_,
                         condition_);
    if (follows) cost.time = cost.time * timed->second.over_model;
  }
  if (!is_timed_on(device_profile_, device_.name))
    cost.grade = worst(cost.grade, Grade::kTransferred);
  return cost;
}

Seconds CostModel::issue_compute(const Kernel& kernel) const {
  if (stack_.captured) return Seconds(0);
  if (is_operator(kernel.kind)) {
    const OperatorWork work = work_of_operator(kernel);
    if (work.issue_ns > 0) return Seconds(static_cast<double>(work.issue_ns) / 1e9);
    const Seconds by_pass[] = {stack_.issue_forward, stack_.issue_backward, stack_.issue_update};
    return by_pass[static_cast<std::size_t>(work.pass)];
  }
  const Seconds python =
      moe_issue_time(kernel, stack_) + stack_.issue_linear * linear_modules(kernel, stack_);
  switch (info(kernel.kind).pass) {
    case KernelPass::kForward:
      return stack_.issue_forward * launches_in_stack(kernel, stack_) + python;
    case KernelPass::kBackward:
      return stack_.issue_backward * launches_in_stack(kernel, stack_) + python;
    case KernelPass::kUpdate:
      return stack_.issue_update;
  }
  throw InternalError("unhandled kernel pass");
}

double CostModel::sms_left(double taken) const {
  return taken > 0 ? 1 - taken / static_cast<double>(device_.num_sms) : 1.0;
}

double CostModel::rate_beside_collective(KernelFamily family) const {
  if (family == KernelFamily::kMemoryBound) return 1 - stack_.collective_memory_share;
  return sms_left(stack_.collective_sms);
}

double CostModel::rate_beside_p2p(KernelFamily family) const {
  return family == KernelFamily::kMemoryBound ? 1.0 : sms_left(stack_.p2p_sms);
}

Seconds CostModel::issue_collective() const {
  return stack_.captured ? Seconds(0) : stack_.issue_collective;
}
Seconds CostModel::issue_p2p() const { return stack_.captured ? Seconds(0) : stack_.issue_p2p; }
Seconds CostModel::per_microbatch() const { return stack_.per_microbatch; }
Seconds CostModel::per_step() const { return stack_.per_step; }
Seconds CostModel::issue_counts() const {
  return stack_.captured ? Seconds(0) : stack_.issue_counts;
}
Seconds CostModel::per_fsdp_tensor() const {
  return stack_.captured ? Seconds(0) : stack_.per_fsdp_tensor;
}
Seconds CostModel::per_shard() const { return stack_.per_shard; }

namespace {

/// Datasheet rates: nothing of it was measured beside training.
Cost at_rate(Bytes size, BytesPerSec rate, const char* field) {
  if (rate == BytesPerSec{})
    throw Error(ErrorKind::kUnsupported,
                std::string("the topology does not specify ") + field +
                    " of its nodes, which CPU offloading needs; set it, or remove offload and "
                    "offload_activations from the plan");
  return {.time = size / rate, .grade = Grade::kAssumed};
}

}  // namespace

Cost CostModel::host_copy(Bytes size, bool pageable) const {
  const BytesPerSec link =
      (host_.link > BytesPerSec{} ? host_.link : device_.capabilities().pcie_bandwidth) *
      kPinnedLinkShare;
  return at_rate(size, pageable ? std::min(link, kPageableBandwidth) : link, "host_link");
}
Cost CostModel::host_memory(Bytes size) const {
  // DeepSpeed's CPU Adam updates 10B parameters in 2.57 s on two Xeon 8168, which is this share of
  // their memory bandwidth [Ren et al. 2021, table 4].
  constexpr double kReachedShare = 0.45;
  // One core cannot use all of that. On a Xeon core at 2.0 GHz, PyTorch 2.10 scales gradients, runs
  // fused Adam and casts the weights in 3.8 ns per parameter, which moves 42 bytes.
  constexpr BytesPerSec kCoreBandwidth{11e9};
  BytesPerSec rate = host_.memory_bandwidth * kReachedShare;
  if (host_.threads > 0) rate = std::min(rate, kCoreBandwidth * static_cast<double>(host_.threads));
  return at_rate(size, rate, "host_memory_bandwidth");
}

}  // namespace stepcast
