// Lets a CPU build of PyTorch run autograd on fake "cuda" tensors. It registers stubs for two
// things that the autograd engine queries: a CUDA device guard, for streams and events, and the
// CUDA hooks, for whether CUDA is built in. native.py compiles this file against the user's
// PyTorch.
#include <ATen/detail/CUDAHooksInterface.h>
#include <c10/core/CPUAllocator.h>
#include <c10/core/impl/DeviceGuardImplInterface.h>

namespace at {
namespace {

const Device kOnlyGpu(kCUDA, 0);

Stream only_stream() { return Stream(Stream::DEFAULT, kOnlyGpu); }

}  // namespace

/// A device guard that reports one GPU with one stream, and every event as completed.
struct OneIdleGpu final : c10::impl::NoOpDeviceGuardImpl<kCUDA> {
  Device getDevice() const override { return kOnlyGpu; }
  Device exchangeDevice(Device) const override { return kOnlyGpu; }
  Stream getStream(Device) const noexcept override { return only_stream(); }
  Stream getDefaultStream(Device) const override { return only_stream(); }
  Stream exchangeStream(Stream) const noexcept override { return only_stream(); }
  bool queryEvent(void*) const override { return true; }
  void record(void**, const Stream&, DeviceIndex, c10::EventFlag) const override {}
  void block(void*, const Stream&) const override {}
  void synchronizeDevice(DeviceIndex) const override {}
};
C10_REGISTER_GUARD_IMPL(CUDA, OneIdleGpu)

struct HooksWithoutDriver final : CUDAHooksInterface {
  explicit HooksWithoutDriver(CUDAHooksArgs) {}
  bool isBuilt() const override { return true; }
  bool hasPrimaryContext(DeviceIndex) const override { return false; }
  void init() const override {}
  /// Serves torch.tensor(..., pin_memory=True), which allocates with all dispatch modes off.
  Allocator* getPinnedMemoryAllocator() const override { return c10::GetCPUAllocator(); }
};
C10_REGISTER_CLASS(CUDAHooksRegistry, CUDAHooks, HooksWithoutDriver)

}  // namespace at
