// Lets a CUDA kernel opt in to more than the default 48 KiB of shared memory. Only launch.h
// includes this file.
#pragma once

#include <cuda_runtime_api.h>

#include <cstddef>
#include <map>
#include <string>

#include "kernels/cuda/wrappers/check.h"
#include "sim/base/error.h"

namespace stepcast::cuda {

/// CUDA's default limit on the shared memory of a thread block, static plus dynamic. A kernel must
/// opt in to use more.
inline constexpr std::size_t kDefaultSharedBytes = std::size_t{48} * 1024;

/// Raises the shared memory limit of `kernel` on the current device if that is needed to launch it
/// with `dynamic_bytes` of dynamic shared memory. Throws Error(kUnsupported) if the kernel's static
/// plus dynamic shared memory exceeds the device's maximum.
///
/// The result is cached per host thread. A repeated call makes no CUDA call if the kernel is within
/// the default limit, and otherwise calls only cudaGetDevice().
inline void allow_shared_memory(const void* kernel, std::size_t dynamic_bytes) {
  struct KernelState {
    std::size_t static_bytes = 0;
    std::map<int, std::size_t> limits = {};  ///< shared memory limit in bytes, by device number
  };
  thread_local std::map<const void*, KernelState> kernels;
  auto found = kernels.find(kernel);
  if (found == kernels.end()) {
    cudaFuncAttributes attributes{};
    check_cuda(cudaFuncGetAttributes(&attributes, kernel));
    found = kernels.emplace(kernel, KernelState{.static_bytes = attributes.sharedSizeBytes}).first;
  }
  KernelState& state = found->second;
  const std::size_t total = state.static_bytes + dynamic_bytes;
  if (total <= kDefaultSharedBytes) return;

  int device = 0;
  check_cuda(cudaGetDevice(&device));
  if (total <= state.limits[device]) return;
  int attribute = 0;
  check_cuda(cudaDeviceGetAttribute(&attribute, cudaDevAttrMaxSharedMemoryPerBlockOptin, device));
  const auto limit = static_cast<std::size_t>(attribute);
  if (total > limit)
    throw Error(ErrorKind::kUnsupported,
                "a kernel needs " + std::to_string(total) + " bytes of shared memory per block (" +
                    std::to_string(state.static_bytes) + " of them static), but GPU " +
                    std::to_string(device) + " allows " + std::to_string(limit) +
                    "; run on CPU ranks, or on a GPU with more shared memory");
  // Always request the device's maximum, so that one host thread cannot lower the limit that
  // another relies on.
  check_cuda(cudaFuncSetAttribute(kernel, cudaFuncAttributeMaxDynamicSharedMemorySize,
                                  static_cast<int>(limit - state.static_bytes)));
  state.limits[device] = limit;
}

}  // namespace stepcast::cuda
