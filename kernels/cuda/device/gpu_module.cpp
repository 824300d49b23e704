// What libstepcast_cuda.so exports.
#include "kernels/runtime/live/gpu_module.h"

#include "kernels/cuda/device/cuda_gpus.h"
#include "kernels/cuda/device/cuda_platform.h"
#include "kernels/cuda/device/nccl_library.h"
#include "kernels/cuda/ops/convolution.h"

namespace stepcast {
namespace {

class CudaModule final : public GpuModule {
 public:
  std::vector<GpuName> gpus() const override { return cuda_gpus(); }
  GpuRoom room(int gpu) const override { return cuda_room(gpu); }
  std::string versions() const override { return cuda_versions(); }
  bool has_convolutions() const override { return cuda::Convolutions::available(); }
  bool has_nccl() const override { return !nccl_version().empty(); }
  std::unique_ptr<LivePlatform> platform(const GpuPlacement& placement,
                                         bool through_host) const override {
    return std::make_unique<CudaPlatform>(placement, through_host ? nullptr : nccl_exchange);
  }
};

}  // namespace
}  // namespace stepcast

extern "C" const stepcast::GpuModule* stepcast_gpu_module() {
  static const stepcast::CudaModule module;
  return &module;
}
