// kernels/cuda/ops/primitives/launch.h for kernels that are compiled as C++.
#pragma once

#include <cuda_runtime.h>

#include <functional>

#include "kernels/cuda/wrappers/check.h"
#include "kernels/cuda/wrappers/stream.h"
#include "tests/emulation/block.h"

namespace stepcast::emulation {

/// Checks the launch, and enqueues the grid, whose threads each run `body`. Throws as check_cuda().
void launch_on_fibers(const Index& grid, const Index& block, std::size_t shared,
                      StreamHandle stream, const std::function<void()>& body);

}  // namespace stepcast::emulation

namespace stepcast::cuda {

inline std::byte* dynamic_shared() { return emulation::dynamic_shared(); }

template <typename... Parameters, typename... Arguments>
void launch(void (*kernel)(Parameters...), dim3 grid, dim3 block, std::size_t shared,
            StreamHandle stream, Arguments... arguments) {
  if (grid.x == 0 || grid.y == 0 || grid.z == 0) return;
  emulation::launch_on_fibers({grid.x, grid.y, grid.z}, {block.x, block.y, block.z}, shared, stream,
                              [=] { kernel(static_cast<Parameters>(arguments)...); });
}

}  // namespace stepcast::cuda
