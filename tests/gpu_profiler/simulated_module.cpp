// A part for GPUs with a simulated one, for stepcast profile to load: an A100 by its name.
// STEPCAST_SIMULATED says what is the matter with it. With STEPCAST_SIMULATED_SCENARIO it is the
// GPU of that scenario, and kernels take the times of the scenario's device profile.
// STEPCAST_SIMULATED_NAME replaces its name. STEPCAST_SIMULATED_SIGNAL is a signal that it raises.
#include <csignal>
#include <cstdlib>
#include <string>
#include <string_view>

#include "kernels/gpu_profiler/profiler_module.h"
#include "sim/base/error.h"
#include "sim/cost/cost_model.h"
#include "sim/stepcast.h"
#include "tests/gpu_profiler/simulated_gpu.h"

namespace stepcast {
namespace {

bool said(std::string_view what) {
  const char* const text = std::getenv("STEPCAST_SIMULATED");
  return text != nullptr && what == text;
}

/// Returns the times of the scenario's profile without the efficiencies of its stack. What the
/// stack says about unaligned operands is a property of cuBLAS, so the GPU has it too.
CostModel bare_costs(const Scenario& scenario, const std::string& attention) {
  StackProfile stack;
  stack.attention_implementation = attention;
  stack.unaligned_gemm_factor = scenario.stack.unaligned_gemm_factor;
  stack.misaligned_head_factor = scenario.stack.misaligned_head_factor;
  return {scenario.topology.device, scenario.device_profile, ideal_network_profile(), stack};
}

void imitate(const Scenario& scenario, SimulatedGpu& gpu) {
  const Device& device = scenario.topology.device;
  gpu.facts().name = device.name;
  gpu.facts().num_sms = static_cast<int>(device.num_sms);
  gpu.facts().memory_bytes = gpu.memory = device.memory_capacity.value();
  gpu.throttling = 0;
  gpu.launch_seconds = said("slow own kernels") ? 10e-6 : 5e-6;
  gpu.kernel_seconds = [gemms = scenario.device_profile.gemm, own = bare_costs(scenario, ""),
                        cudnn = bare_costs(scenario, "cuDNN"), slow_own = said("slow own kernels"),
                        slow_cudnn = said("slow cudnn"), slow_gemms = said("slow gemms"),
                        slow_convolutions = said("slow convolutions")](
                           const Kernel& kernel, const KernelVariants& variants) {
    const KernelFamily family = info(kernel.kind).family;
    if (family == KernelFamily::kGemm && !gemms[static_cast<std::size_t>(kernel.dtype)])
      return SimulatedGpu::seconds_of(kernel);
    const bool by_cudnn = family == KernelFamily::kAttention && variants.cudnn_attention;
    const bool slow = by_cudnn                               ? slow_cudnn
                      : family == KernelFamily::kGemm        ? slow_gemms
                      : family == KernelFamily::kConvolution ? slow_convolutions
                                                             : slow_own;
    return (by_cudnn ? cudnn : own).kernel(kernel).time.value() * (slow ? 2 : 1);
  };
}

class SimulatedModule final : public ProfilerModule {
 public:
  GpuPresence presence() const override {
    if (said("no driver")) return {.driver = 0, .runtime = 13000, .error = "no driver"};
    if (said("old driver")) return {.driver = 12040, .runtime = 13000, .error = "insufficient"};
    if (said("no gpu")) return {.driver = 13000, .runtime = 13000, .error = "no device"};
    return {.driver = 13000, .runtime = 13000, .gpus = 1};
  }
  std::string bus_id(int) const override { return "00000000:18:00.0"; }
  std::unique_ptr<GpuDevice> open(int) const override {
    auto gpu = std::make_unique<SimulatedGpu>();
    gpu->facts().name = "NVIDIA A100-SXM4-80GB";
    gpu->facts().num_sms = 108;
    gpu->facts().memory_bytes = 85'094'825'984;
    gpu->facts().peers = 1;
    gpu->facts().versions = {{"cuda_driver", "13.0"}, {"cuda", "13.0"}};
    if (const char* const scenario = std::getenv("STEPCAST_SIMULATED_SCENARIO"))
      imitate(load_scenario(scenario, find_library(STEPCAST_SOURCE_DIR)), *gpu);
    if (const char* const name = std::getenv("STEPCAST_SIMULATED_NAME")) gpu->facts().name = name;
    if (said("nearly equal times"))
      gpu->kernel_seconds = [](const Kernel& kernel, const KernelVariants&) {
        return 1e-3 + 1e-18 * static_cast<double>(bytes_of(kernel).value());
      };
    if (said("little memory")) gpu->memory = 300'000'000;
    if (said("out of memory"))
      gpu->on_launch = [](const Kernel& kernel) {
        if (kernel.kind == KernelKind::kGemmWgrad)
          throw Error(ErrorKind::kInfeasible, "CUDA: out of memory");
      };
    if (said("breaks down"))
      gpu->on_launch = [launches = 0](const Kernel& kernel) mutable {
        if (kernel.kind == KernelKind::kAdam && ++launches == 6)
          throw Error(ErrorKind::kLiveRank, "CUDA: an illegal memory access was encountered");
      };
    if (const char* const signal = std::getenv("STEPCAST_SIMULATED_SIGNAL"))
      gpu->on_launch = [number = std::stoi(signal), adams = 0](const Kernel& kernel) mutable {
        // A round launches each kernel four times.
        const bool is_third_round = kernel.kind == KernelKind::kAdam && ++adams == 9;
        if (said("signal at once") || is_third_round) std::raise(number);
      };
    return gpu;
  }
};

}  // namespace
}  // namespace stepcast

extern "C" const stepcast::ProfilerModule* stepcast_profiler_module() {
  static const stepcast::SimulatedModule kModule;
  return &kModule;
}
