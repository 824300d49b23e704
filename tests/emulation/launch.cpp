#include "tests/emulation/launch.h"

#include "sim/base/error.h"
#include "tests/emulation/gpu/host_call.h"
#include "tests/emulation/gpu/kernel_launch.h"
#include "tests/emulation/gpu/settings.h"

namespace stepcast::emulation {

void launch_on_fibers(const Index& grid, const Index& block, std::size_t shared,
                      StreamHandle stream, const std::function<void()>& body) {
  check_cuda(host_call(cudaErrorLaunchFailure, [&] {
    // C++ does not tell a kernel's launch bound or static shared memory, so the device's limits
    // hold.
    const KernelAttributes attributes{
        .name = "a kernel",
        .launch_bound = kMaxThreads,
        .opted_in_shared_bytes = static_cast<std::size_t>(shared_memory_per_block())};
    launch_kernel(attributes, {grid, block, shared}, stream, [=](WorkMemory& memory) {
      memory.open_unobserved();
      try {
        run_grid(grid, block, shared, body);
      } catch (const InternalError& error) {
        throw Fault(FaultKind::kDivergence, error.what());
      }
    });
    return cudaSuccess;
  }));
}

}  // namespace stepcast::emulation
