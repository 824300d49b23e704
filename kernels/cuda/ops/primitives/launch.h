// How a kernel is started, and the few words that nvcc and the emulation (tests/emulation/) spell
// differently. One source serves both: kernels use threadIdx, __shared__, __syncthreads and
// __shfl_*_sync as ever, and are started by launch() instead of <<<>>>. Only .cu files include it.
#pragma once

#include <cuda_runtime.h>

#include <cstddef>
#include <cstdint>

#include "kernels/cuda/wrappers/stream.h"

namespace stepcast::cuda {

inline constexpr int kWarp = 32;
inline constexpr unsigned kAllLanes = 0xffffffff;

}  // namespace stepcast::cuda

#ifdef STEPCAST_EMULATED
#include "tests/emulation/launch.h"
#else
#include "kernels/cuda/ops/primitives/shared_memory.h"
#include "kernels/cuda/wrappers/check.h"

namespace stepcast::cuda {

/// The block's dynamic shared memory, as many bytes as the launch gave it.
__device__ __forceinline__ std::byte* dynamic_shared() {
  extern __shared__ uint4 stepcast_dynamic_shared[];
  return reinterpret_cast<std::byte*>(stepcast_dynamic_shared);
}

/// Issues kernel(arguments...) to the stream, as <<<>>> does, with `shared` bytes of dynamic shared
/// memory. An empty grid is no launch. Throws as allow_shared_memory().
template <typename... Parameters, typename... Arguments>
void launch(void (*kernel)(Parameters...), dim3 grid, dim3 block, std::size_t shared,
            StreamHandle stream, Arguments... arguments) {
  if (grid.x == 0 || grid.y == 0 || grid.z == 0) return;
  if (shared > 0) allow_shared_memory(reinterpret_cast<const void*>(kernel), shared);
  cudaLaunchConfig_t config{};
  config.gridDim = grid;
  config.blockDim = block;
  config.dynamicSmemBytes = shared;
  config.stream = stream;
  check_cuda(cudaLaunchKernelEx(&config, kernel, static_cast<Parameters>(arguments)...));
}

}  // namespace stepcast::cuda
#endif
