// The memory that the warps of one block reach, with the checks of their accesses.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "tests/emulation/gpu/memory.h"

namespace stepcast::emulation::ptx {

/// Shared memory. Two warps race if they access the same byte between the same two barriers, unless
/// both only read it, or both only update it atomically.
class SharedMemory {
 public:
  explicit SharedMemory(std::size_t bytes) : bytes_(bytes), uses_(bytes) {}

  /// Fills the memory with NaNs, since a block finds it uninitialized.
  void begin_block();
  void pass_barrier() { ++interval_; }

  /// Throws Fault for an access out of bounds, and for a race.
  std::byte* access(std::uint64_t address, std::size_t bytes, Access access, std::uint8_t warp);

 private:
  static constexpr std::uint8_t kSeveralWarps = 0xff;

  /// How a byte has been used in one interval between barriers.
  struct Use {
    std::uint32_t interval = 0;
    std::uint8_t warp = 0;
    Access access = Access::kRead;  ///< kWrite also stands for a mix of reads and atomics.
  };

  std::vector<std::byte> bytes_;
  std::vector<Use> uses_;
  std::uint32_t interval_ = 0;
};

/// Global memory, and the footprint that the current block has in it.
class GlobalMemory {
 public:
  explicit GlobalMemory(WorkMemory& memory) : memory_(memory) {}

  /// Throws Fault for an access that no allocation contains.
  std::byte* access(std::uint64_t address, std::size_t bytes, Access access) {
    const ByteRange range{address, address + bytes};
    if (!latest_allocation_.contains(range)) latest_allocation_ = memory_.allocation_around(range);
    footprint_.add(range, access);
    return reinterpret_cast<std::byte*>(address);  // NOLINT(performance-no-int-to-ptr)
  }

  Footprint take_footprint() {
    footprint_.compact();
    return std::exchange(footprint_, {});
  }

 private:
  WorkMemory& memory_;
  ByteRange latest_allocation_;
  Footprint footprint_;
};

struct BlockMemory {
  GlobalMemory global;
  SharedMemory shared;
  std::vector<std::byte> parameters;
};

}  // namespace stepcast::emulation::ptx
