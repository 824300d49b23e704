#include "tests/emulation/ptx/block_memory.h"

#include <algorithm>
#include <string>

#include "tests/emulation/gpu/fault.h"

namespace stepcast::emulation::ptx {

void SharedMemory::begin_block() {
  std::fill(bytes_.begin(), bytes_.end(), std::byte{0xff});
  pass_barrier();
}

std::byte* SharedMemory::access(std::uint64_t address, std::size_t bytes, Access access,
                                std::uint8_t warp) {
  if (address + bytes > bytes_.size())
    throw Fault(FaultKind::kInvalidAccess, "address " + std::to_string(address) +
                                               " is beyond the " + std::to_string(bytes_.size()) +
                                               " bytes of shared memory");
  for (Use& use : std::span(uses_).subspan(address, bytes)) {
    if (use.interval != interval_)
      use = {interval_, warp, access};
    else if (use.warp == warp)
      use.access = use.access == access ? access : Access::kWrite;
    else if (use.access == access && access != Access::kWrite)
      use.warp = kSeveralWarps;
    else
      throw Fault(FaultKind::kRace,
                  "two warps race at address " + std::to_string(address) + " of shared memory");
  }
  return bytes_.data() + address;
}

}  // namespace stepcast::emulation::ptx
