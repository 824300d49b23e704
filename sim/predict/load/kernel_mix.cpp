#include "sim/predict/load/kernel_mix.h"

#include <algorithm>

#include "sim/compute/cuda_kernel.h"
#include "sim/compute/operator_kernel.h"
#include "sim/cost/captured_profile.h"
#include "sim/predict/hardware.h"

namespace stepcast {
namespace {

/// The stack's relative error (sigma) is valid for a step that consists of GEMMs, FlashAttention
/// and vectorized kernels. It is multiplied by kOtherKernelsSigma for the time spent in other
/// kernels, and by kLaunchBoundSigma if kernel launches limit the step
/// (sim/capture/README.md).
constexpr double kOtherKernelsSigma = 2, kLaunchBoundSigma = 2.2;

struct KernelMix {
  Seconds all{}, tensor_cores{}, well_known{}, operators{}, measured{}, cpu{};
};

bool is_well_known(const Kernel& kernel) {
  if (!is_operator(kernel.kind)) return info(kernel.kind).family != KernelFamily::kConvolution;
  const OperatorWork work = work_of_operator(kernel);
  return work.cuda_kernel == CudaKernel::kVectorized ||
         work.cuda_kernel == CudaKernel::kTranscendental ||
         work.cuda_kernel == CudaKernel::kForeach;
}

KernelMix kernel_mix_of(const Scenario& scenario, const Job& job) {
  const Device& device = scenario.topology.device;
  StackProfile stack = scenario.stack;
  stack.collective_sms = stack.p2p_sms = 0;
  const CostModel costs(device, captured_profile(scenario.device_profile, device, 1),
                        scenario.network_profile, stack, Condition::kTraining,
                        host_speed(scenario.topology, device, scenario.num_gpus));
  KernelMix mix;
  const auto add = [&](const Kernel& kernel) {
    const Seconds time = costs.kernel(kernel).time;
    mix.all += time;
    mix.cpu += costs.issue_compute(kernel);
    mix.tensor_cores += tensor_core_time(kernel, device, scenario.device_profile);
    if (is_well_known(kernel)) mix.well_known += time;
    if (!is_operator(kernel.kind)) return;
    mix.operators += time;
    if (work_of_operator(kernel).issue_ns > 0) mix.measured += time;
  };
  for (const Program& program : job.programs)
    for (const Block& block : program.blocks)
      for (const Op& op : block.ops) {
        if (const auto* compute = std::get_if<Compute>(&op.what)) add(compute->kernel);
        if (const auto* work = std::get_if<HostWork>(&op.what);
            work && work->what == HostTask::kLaunch)
          mix.cpu +=
              costs.issue_compute({.kind = KernelKind::kCopy}) * static_cast<double>(work->times);
      }
  return mix;
}

/// Returns the relative uncertainty (one sigma) of the time of a step with this mix of kernels. The
/// step counts as partly launch-bound once the CPU time exceeds half of the kernel time, because
/// the real CPU may be slower than the modeled one.
double sigma_of_mix(const KernelMix& mix, const Scenario& scenario) {
  const double sigma = scenario.stack.relative_sigma;
  if (mix.all == Seconds(0) || scenario.topology.device.generation == "cpu") return sigma;
  const double known = mix.well_known / mix.all;
  const double launch_bound = std::clamp(mix.cpu / mix.all - 0.5, 0.0, 1.0);
  return sigma * ((1 - launch_bound) * (known + (1 - known) * kOtherKernelsSigma) +
                  launch_bound * kLaunchBoundSigma);
}

}  // namespace

double modeled_sigma(const Scenario& scenario, const Job& job) {
  return sigma_of_mix(kernel_mix_of(scenario, job), scenario);
}

void add_kernel_mix(const Scenario& scenario, RecordedStep& step) {
  const KernelMix mix = kernel_mix_of(scenario, step.job);
  StepFacts& facts = step.facts;
  facts.stack_sigma = sigma_of_mix(mix, scenario);
  if (mix.all == Seconds(0)) return;
  step.tensor_core_load = mix.tensor_cores / mix.all;
  if (mix.measured == Seconds(0)) return;
  facts.profiled_share = mix.measured / mix.all;
  facts.untimed_operator_share = 1 - mix.measured / mix.operators;
}

}  // namespace stepcast
