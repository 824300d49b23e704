#include "tests/emulation/gpu/memory.h"

#include <sys/mman.h>
#include <unistd.h>

#include <cstring>
#include <string>

#include "tests/emulation/gpu/fault.h"
#include "tests/emulation/gpu/settings.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(address, bytes)
#define ASAN_UNPOISON_MEMORY_REGION(address, bytes)
#endif

namespace stepcast::emulation {
namespace {

constexpr std::size_t kAlignment = 256;
/// Larger allocations, such as cuBLASLt's workspace, are mostly unused. They stay zero pages.
constexpr std::size_t kMaxFilledBytes = std::size_t{16} << 20;

std::size_t page_size() { return static_cast<std::size_t>(::sysconf(_SC_PAGESIZE)); }

std::size_t rounded_up(std::size_t bytes, std::size_t unit) {
  return (bytes + unit - 1) / unit * unit;
}

void protect(const Allocation& allocation, int protection) {
  if (::mprotect(allocation.pages, allocation.page_bytes, protection) != 0)
    throw Fault(FaultKind::kNotInterpreted, "the host has too little memory to emulate the GPU's");
}

}  // namespace

void* Memory::allocate(std::size_t bytes, int owner) {
  if (owner != kHost && allocated_bytes(owner) + bytes > static_cast<std::size_t>(memory_bytes()))
    return nullptr;
  const std::size_t page_bytes = rounded_up(bytes, page_size());
  void* const mapping = ::mmap(nullptr, page_bytes + page_size(), PROT_NONE,
                               MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (mapping == MAP_FAILED) return nullptr;
  // The allocation ends next to the guard page, where an overrun of an unobserved kernel crashes.
  auto* const pages = static_cast<std::byte*>(mapping);
  std::byte* const begin = pages + page_bytes - rounded_up(bytes, kAlignment);
  const ByteRange range = range_of(begin, bytes);
  const Allocation& allocation = allocations_[range.begin] = {range, owner, pages, page_bytes};
  ASAN_POISON_MEMORY_REGION(pages, page_bytes);
  ASAN_UNPOISON_MEMORY_REGION(begin, bytes);
  if (owner == kHost) protect(allocation, PROT_READ | PROT_WRITE);
  if (!is_dry_run() && bytes <= kMaxFilledBytes) {
    open(allocation);
    std::memset(begin, 0xff, bytes);
    close_all();
  }
  return begin;
}

void Memory::free(const void* address, bool on_host) {
  const auto found = allocations_.find(reinterpret_cast<std::uintptr_t>(address));
  require(found != allocations_.end() && (found->second.owner == kHost) == on_host,
          "the pointer to free is not one that the matching allocator returned");
  const Allocation& allocation = found->second;
  ASAN_UNPOISON_MEMORY_REGION(allocation.pages, allocation.page_bytes);
  ::munmap(allocation.pages, allocation.page_bytes + page_size());
  allocations_.erase(found);
}

std::size_t Memory::allocated_bytes(int device) const {
  std::size_t bytes = 0;
  for (const auto& [begin, allocation] : allocations_)
    if (allocation.owner == device) bytes += allocation.range.end - begin;
  return bytes;
}

const Allocation* Memory::find(std::uintptr_t address) const {
  auto next = allocations_.upper_bound(address);
  if (next == allocations_.begin()) return nullptr;
  const Allocation& allocation = (--next)->second;
  return address < allocation.range.end ? &allocation : nullptr;
}

bool Memory::is_mapped(const Allocation& allocation, int device) const {
  return allocation.owner == kHost || allocation.owner == device ||
         peers_.contains({device, allocation.owner});
}

void Memory::open(const Allocation& allocation) {
  if (allocation.owner == kHost || is_dry_run()) return;
  if (open_.insert(&allocation).second) protect(allocation, PROT_READ | PROT_WRITE);
}

void Memory::open_mapped(int device) {
  for (const auto& [begin, allocation] : allocations_)
    if (is_mapped(allocation, device)) open(allocation);
}

void Memory::close_all() {
  for (const Allocation* const allocation : std::exchange(open_, {}))
    protect(*allocation, PROT_NONE);
}

const Allocation& WorkMemory::containing(ByteRange range) const {
  const Allocation* const allocation = memory_.find(range.begin);
  if (allocation != nullptr && allocation->range.contains(range)) return *allocation;
  const char* const where =
      allocation == nullptr ? "outside device and page-locked memory" : "beyond their allocation";
  throw Fault(FaultKind::kInvalidAccess,
              std::to_string(range.end - range.begin) + " bytes are accessed " + where);
}

ByteRange WorkMemory::allocation_around(ByteRange range) {
  const Allocation& allocation = containing(range);
  if (!memory_.is_mapped(allocation, device_))
    throw Fault(FaultKind::kInvalidAccess, "GPU " + std::to_string(device_) +
                                               " has no peer access to the memory of GPU " +
                                               std::to_string(allocation.owner));
  memory_.open(allocation);
  return allocation.range;
}

void WorkMemory::touch(const void* address, std::size_t bytes, Access access) {
  if (bytes == 0) return;
  allocation_around(range_of(address, bytes));
  footprint_.add(range_of(address, bytes), access);
}

bool WorkMemory::touch_by_copy(const void* address, std::size_t bytes, Access access) {
  const ByteRange range = range_of(address, bytes);
  if (memory_.find(range.begin) == nullptr) return false;
  memory_.open(containing(range));
  footprint_.add(range, access);
  return true;
}

}  // namespace stepcast::emulation
