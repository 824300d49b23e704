// A kernel for any operator that the catalogue (kernels.h) does not have. Its work is stated
// instead of derived from a shape. It can be timed and reported, but not launched. The op that runs
// it holds its name and the buffers that it reads and writes (Compute in program/program.h).
#pragma once

#include <cstdint>
#include <string_view>

#include "sim/compute/cuda_kernel.h"
#include "sim/compute/kernels.h"

namespace stepcast {

struct OperatorWork {
  std::string_view report_class = "other";  ///< such as "gemm", "norm" or "elementwise"
  Dtype dtype = Dtype::kBf16;               ///< selects the peak rate for `flops`
  std::int64_t flops = 0;
  Bytes bytes{0};  ///< the traffic to device memory
  KernelPass pass = KernelPass::kForward;
  std::int64_t measured_ns = 0;  ///< its duration on any device; 0: the cost model times the work
  bool is_streaming = false;     ///< The kernel only reads and writes contiguous vectors.
  std::int64_t issue_ns = 0;     ///< measured CPU time of the launch; 0: the stack's default
  /// The class of CUDA kernel. The members below are used only if the class is known.
  CudaKernel cuda_kernel{};
  std::int64_t accesses = 0;  ///< the loads and stores of all threads, in elements
  std::int64_t blocks = 0;    ///< thread blocks; 0: enough for every SM
  std::int64_t launches = 1;  ///< The work is divided among this many kernels in a row.
};

/// Returns the kernel that does `work`. An unknown report class counts as "other".
Kernel operator_kernel(const OperatorWork& work);
/// Returns the work of a kernel that operator_kernel() has made.
OperatorWork work_of_operator(const Kernel& kernel);

}  // namespace stepcast
