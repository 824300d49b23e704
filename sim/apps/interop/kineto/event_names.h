// Classifies PyTorch profiler events by their names, in traces of NVIDIA GPUs, AMD GPUs and CPUs.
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
  kCollective,   ///< PyTorch's call of a collective, or its record_param_comms event
  kCpuTransfer,  ///< the execution of a Gloo or MPI collective
  kSynchronize,  ///< the CPU waits for the GPU
  kStreamWait,   ///< a cudaStreamWaitEvent call, which makes one stream wait for another
};
EventRole role_of_event(std::string_view name);

/// The kernel categories that can be distinguished by kernel name.
enum class KernelClass : std::uint8_t {
  kGemm,
  kAttention,
  kConvolution,
  kNorm,
  kOptimizer,
  kOther,
  kCommunication,
  kMemoryCopy,  ///< a memory copy that runs on a GPU copy engine, not as a kernel
};
/// The names of the compute kernel classes, indexed by KernelClass. All but the last are also
/// values of KernelInfo::report_class.
inline constexpr std::string_view kComputeClassNames[] = {"gemm", "attention", "convolution",
                                                          "norm", "optimizer", "other"};
inline constexpr std::size_t kNumComputeClasses = std::size(kComputeClassNames);

/// Returns the class of a GPU kernel, or of an operator that runs on the CPU.
KernelClass class_of_kernel(std::string_view name);
/// Returns the kernel class whose name is `report_class`, such as "gemm", or kOther if there is
/// none.
KernelClass class_named(std::string_view report_class);

/// Returns the nccl-tests name, such as "all_reduce" or "sendrecv", of the collective that `name`
/// mentions, or "" if it mentions none. `name` is a kernel name, an annotation or the value of an
/// event's "Collective name" argument.
std::string_view collective_in_name(std::string_view name);

/// Returns 1 if `name` has the word "send", -1 if it has "recv", and 0 if it has both or
/// neither. Case is ignored.
int direction_in_name(std::string_view name);

/// Returns the element size in bytes of the dtype that the profiler calls `type`, or 0 for an
/// unknown dtype.
int element_bytes(std::string_view type);

}  // namespace stepcast
