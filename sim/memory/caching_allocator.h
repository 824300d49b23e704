// Replays the allocations of a recorded rank through the rules of PyTorch's CUDA caching allocator,
// which give the memory that the process reserves. The rules are those of
// c10/cuda/CUDACachingAllocator.cpp with its default settings.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/memory/memory.h"

namespace stepcast {

struct Allocation {
  Bytes size;
  std::uint32_t stream = 0;
  BufferCategory category{};
  /// These index AllocationLog::texts: the operator, its module, and its line in the user's code.
  std::uint32_t op = 0, module = 0, source = 0;
};

struct AllocatorCall {
  enum class Kind : std::uint8_t {
    kAllocate,
    kFree,
    kRecordStream,  ///< Another stream uses the allocation, which delays the reuse of its block.
    kSynchronize,
    kEmptyCache,
  };
  Kind kind{};
  std::uint32_t allocation = 0;  ///< indexes AllocationLog::allocations
};

/// All calls from the start of a process. Each allocation is made once, in order, and is freed at
/// most once.
struct AllocationLog {
  std::vector<Allocation> allocations;
  std::vector<AllocatorCall> calls;
  std::vector<std::string> texts = {""};
  /// The range of `calls` that belongs to the predicted training step.
  std::size_t step_begin = 0, step_end = 0;
  bool has_expandable_segments = false;
};

struct ReplayedMemory {
  /// The peak of allocated memory. `peak.largest` lists modules, and `peak.cause` also names the
  /// first allocation that fails.
  PeakMemory peak;
  Bytes reserved;  ///< the peak of torch.cuda.memory_reserved()
  Bytes needed;    ///< the peak of reserved memory without the blocks that could be released
  bool releases_cache = false;
};

/// Replays `log` with `capacity` bytes for the allocator. It continues beyond an allocation that
/// fails, so `needed` then exceeds the capacity.
ReplayedMemory replay_allocator(const AllocationLog& log, Bytes capacity);

}  // namespace stepcast
