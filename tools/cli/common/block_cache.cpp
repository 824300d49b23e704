// Replaces operator new and operator delete with versions that cache small freed blocks per thread.
// Every block comes from malloc(), so any thread and any form of `delete` can free it.
#include <array>
#include <cstdlib>
#include <new>

#include "tools/cli/common/heap.h"

namespace {

/// Returns the size class of an allocation. Class c holds blocks of 16 * c + 8 bytes, which matches
/// the block sizes of glibc's malloc().
constexpr std::size_t size_class(std::size_t bytes) { return (bytes + 7) / 16; }
constexpr std::size_t bytes_of_class(std::size_t number) { return 16 * number + 8; }
constexpr std::size_t kSizeClasses = 64, kLargestBlock = bytes_of_class(kSizeClasses - 1);
constexpr std::size_t kCachedBytes = 16 << 20;

struct FreeBlock {
  FreeBlock* next;
};
struct BlockCache {
  std::array<FreeBlock*, kSizeClasses> first{};
  std::size_t spare_bytes = 0;
};
constinit thread_local BlockCache cache;

}  // namespace

void stepcast::cli::cache_small_blocks() { cache.spare_bytes = kCachedBytes; }

#ifndef STEPCAST_SANITIZED
void* operator new(std::size_t bytes) {
  if (bytes <= kLargestBlock) {
    FreeBlock*& first = cache.first[size_class(bytes)];
    bytes = bytes_of_class(size_class(bytes));
    if (FreeBlock* const block = first) {
      first = block->next;
      __builtin_prefetch(first);  // After many reuses, the free blocks are scattered.
      cache.spare_bytes += bytes;
      return block;
    }
  }
  // Throw immediately if malloc() fails. The usual retry loop is not needed, because the program
  // installs no std::new_handler.
  if (void* const block = std::malloc(bytes)) return block;
  throw std::bad_alloc();
}

void operator delete(void* block) noexcept { std::free(block); }

void operator delete(void* block, std::size_t bytes) noexcept {
  if (bytes > kLargestBlock || cache.spare_bytes < kLargestBlock || !block) return std::free(block);
  FreeBlock*& first = cache.first[size_class(bytes)];
  first = new (block) FreeBlock{first};
  cache.spare_bytes -= bytes_of_class(size_class(bytes));
}
#endif
