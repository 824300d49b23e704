// What the names of events mean, in traces of NVIDIA GPUs, AMD GPUs and CPUs.
#pragma once

#include <cstdint>
#include <string_view>

namespace stepcast {

/// The role of an event on a CPU thread.
enum class EventRole : std::uint8_t {
  kNone,
  kStep,         ///< ProfilerStep#N
  kDataLoading,  ///< the training loop fetches a batch
  kOptimizer,
  kAutograd,     ///< a function of the backward pass
  kCollective,   ///< PyTorch's call of a collective, or its record of the arguments
  kCpuTransfer,  ///< a collective of Gloo or MPI, while it runs
  kSynchronize,  ///< the CPU waits for the GPU
  kStreamWait,   ///< one stream is told to wait for another
};
EventRole role_of_event(std::string_view name);

/// The classes of kernels that their names tell apart.
enum class KernelClass : std::uint8_t {
  kGemm,
  kAttention,
  kConvolution,
  kNorm,
  kOptimizer,
  kOther,
  kCommunication,
  kMemoryCopy,  ///< a transfer of a copy engine, which is not a kernel
};
/// The names of the compute kernel classes, indexed by KernelClass. All but the last are also
/// values of KernelInfo::report_class.
inline constexpr std::string_view kComputeClassNames[] = {"gemm", "attention", "convolution",
                                                          "norm", "optimizer", "other"};
inline constexpr std::size_t kNumComputeClasses = std::size(kComputeClassNames);

/// Returns the class of a GPU kernel, or of an operator that runs on the CPU.
KernelClass class_of_kernel(std::string_view name);
/// Returns the class that is called `report_class`, or kOther.
KernelClass class_named(std::string_view report_class);

/// Returns the nccl-tests name of the operation ("all_reduce", "sendrecv") that a kernel, an
/// annotation or a "Collective name" stands for, or an empty string.
std::string_view collective_in_name(std::string_view name);

/// Returns 1 for the name of a send, -1 for that of a receive, and 0 for both or neither.
int direction_in_name(std::string_view name);

/// Returns the bytes of an element whose type the profiler calls `type`, or 0 if that is unknown.
int element_bytes(std::string_view type);

}  // namespace stepcast
