// Device memory and page-locked host memory.
//
// Device memory lies in this process, but its pages are inaccessible except while work of a stream
// uses them. Host code that dereferences a device pointer therefore crashes, as on a real GPU.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "tests/emulation/gpu/footprint.h"

namespace stepcast::emulation {

/// The owner of page-locked host memory, in place of a device's number.
inline constexpr int kHost = -1;

struct Allocation {
  ByteRange range;
  int owner = kHost;
  std::byte* pages = nullptr;  ///< The mapping, which ends with a guard page.
  std::size_t page_bytes = 0;  ///< The size of the mapping without its guard page.
};

class Memory {
 public:
  /// Returns memory that is aligned to 256 bytes, or null if the device has too little left. It is
  /// filled with NaNs, so that an element that no kernel writes shows in the results.
  void* allocate(std::size_t bytes, int owner);
  /// Throws Fault(kInvalidCall) unless allocate() returned `address` for a device or for the host,
  /// as `on_host` says.
  void free(const void* address, bool on_host);
  std::size_t allocated_bytes(int device) const;
  /// Returns the allocation that contains `address`, or null.
  const Allocation* find(std::uintptr_t address) const;

  /// Lets the kernels of `device` access the memory of `peer`. Returns false if they already can.
  bool enable_peer_access(int device, int peer) { return peers_.emplace(device, peer).second; }
  bool is_mapped(const Allocation& allocation, int device) const;

  /// Makes the pages accessible until close_all().
  void open(const Allocation& allocation);
  /// Opens everything that is mapped for the kernels of `device`.
  void open_mapped(int device);
  void close_all();

 private:
  std::map<std::uintptr_t, Allocation> allocations_;  ///< by their first address
  std::set<const Allocation*> open_;
  std::set<std::pair<int, int>> peers_;
};

/// The view of memory that one piece of work has. It checks and records the work's accesses.
class WorkMemory {
 public:
  WorkMemory(Memory& memory, int device, Footprint& footprint)
      : memory_(memory), device_(device), footprint_(footprint) {}

  /// Declares an access by a kernel, which may then use `address`. Throws as allocation_around().
  void touch(const void* address, std::size_t bytes, Access access);
  /// Declares an access by a copy engine, which reaches every device. Returns false, and does
  /// nothing, for pageable host memory.
  bool touch_by_copy(const void* address, std::size_t bytes, Access access);

  /// Returns the extent of the allocation that contains `range`, and makes it accessible. Throws
  /// Fault(kInvalidAccess) if there is none, or if it belongs to a GPU without peer access.
  ByteRange allocation_around(ByteRange range);
  Footprint& footprint() { return footprint_; }

  /// Gives access to a kernel that was compiled as C++, whose loads and stores are not observed.
  void open_unobserved() { memory_.open_mapped(device_); }

 private:
  const Allocation& containing(ByteRange range) const;

  Memory& memory_;
  int device_;
  Footprint& footprint_;
};

}  // namespace stepcast::emulation
