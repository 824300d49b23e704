#include "tests/emulation/gpu/kernel_launch.h"

#include <algorithm>
#include <utility>

#include "tests/emulation/gpu/machine.h"
#include "tests/emulation/gpu/settings.h"

namespace stepcast::emulation {
namespace {

/// Without launch bounds, ptxas may give a thread 255 registers, and a block has 65,536.
constexpr std::uint64_t kMaxThreadsWithoutBound = 256;

void check_launch(const KernelAttributes& kernel, const LaunchShape& shape) {
  const auto check = [&](const char* what, std::uint64_t value, std::uint64_t least,
                         std::uint64_t most) {
    if (least <= value && value <= most) return;
    throw Fault(FaultKind::kInvalidLaunch, std::string(what) + " = " + std::to_string(value) +
                                               " must be from " + std::to_string(least) + " to " +
                                               std::to_string(most))
        .in(kernel.name);
  };
  check("gridDim.x", shape.grid.x, 1, 0x7fffffff);
  check("gridDim.y", shape.grid.y, 1, 65535);
  check("gridDim.z", shape.grid.z, 1, 65535);
  check("blockDim.z", shape.block.z, 1, 64);
  check("threads per block", shape.threads(), 1,
        std::min(kMaxThreads, kernel.launch_bound.value_or(kMaxThreadsWithoutBound)));
  const std::size_t max_shared = kernel.opted_in_shared_bytes
                                     ? kernel.static_shared_bytes + *kernel.opted_in_shared_bytes
                                     : kDefaultSharedBytes;
  check("static plus dynamic shared memory",
        kernel.static_shared_bytes + shape.dynamic_shared_bytes, 0, max_shared);
}

}  // namespace

void launch_kernel(const KernelAttributes& kernel, const LaunchShape& shape, StreamHandle stream,
                   std::function<void(WorkMemory&)> run) {
  check_launch(kernel, shape);
  Machine::instance().enqueue(stream, kernel.name, [run = std::move(run)](WorkMemory& memory) {
    if (!is_dry_run()) run(memory);
    return true;
  });
}

}  // namespace stepcast::emulation
