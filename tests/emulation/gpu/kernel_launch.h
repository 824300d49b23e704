// The launch of a kernel, whether it is interpreted from PTX or was compiled as C++.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "kernels/cuda/wrappers/stream.h"
#include "tests/emulation/block.h"
#include "tests/emulation/gpu/memory.h"

namespace stepcast::emulation {

/// A block may use this many bytes of shared memory, static and dynamic together, without opting
/// in.
inline constexpr std::size_t kDefaultSharedBytes = 48 << 10;
inline constexpr std::uint64_t kMaxThreads = 1024;

struct LaunchShape {
  Index grid, block;
  std::size_t dynamic_shared_bytes = 0;

  std::uint64_t blocks() const { return std::uint64_t{grid.x} * grid.y * grid.z; }
  std::uint64_t threads() const { return std::uint64_t{block.x} * block.y * block.z; }
};

struct KernelAttributes {
  std::string name;
  std::size_t static_shared_bytes = 0;
  std::optional<std::uint64_t> launch_bound = {};         ///< the threads of __launch_bounds__
  std::optional<std::size_t> opted_in_shared_bytes = {};  ///< dynamic, on the current device
};

/// Checks the launch, and enqueues `run` unless this is a dry run. Throws Fault(kInvalidLaunch) if
/// it exceeds a limit of the CUDA C++ Programming Guide's table of technical specifications.
void launch_kernel(const KernelAttributes& kernel, const LaunchShape& shape, StreamHandle stream,
                   std::function<void(WorkMemory&)> run);

}  // namespace stepcast::emulation
