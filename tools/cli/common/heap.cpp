#include "tools/cli/common/heap.h"

#include <malloc.h>
#include <sys/mman.h>

#include <cstdlib>
#include <utility>

namespace stepcast::cli {

void prepare_heap() {
  static bool is_prepared = false;
  if (std::exchange(is_prepared, true)) return;
  cache_small_blocks();
  mallopt(M_MMAP_THRESHOLD, 32 << 20);  // the largest threshold that glibc accepts
  mallopt(M_TRIM_THRESHOLD, 1 << 30);
  // Back the heap with huge pages: grow it by allocating one large block, call madvise() on the
  // block, and free it untouched. The advice stays in effect for later allocations in that range.
  constexpr std::size_t kSize = 120 << 20, kHugePage = 2 << 20;
  constexpr int kDefaultMappings = 65536;
  mallopt(M_MMAP_MAX, 0);
  void* const block = std::aligned_alloc(kHugePage, kSize);
  mallopt(M_MMAP_MAX, kDefaultMappings);
  if (block != nullptr) ::madvise(block, kSize, MADV_HUGEPAGE);
  std::free(block);
}

}  // namespace stepcast::cli
