// Tunes the heap to reduce page faults, which otherwise take a sixth of a large prediction's time.
#pragma once

namespace stepcast::cli {

/// Configures the allocator to keep freed memory, and requests huge pages for the next 120 MiB of
/// the heap. Only the first call has an effect. Failures are ignored, because they affect only
/// speed.
void prepare_heap();

/// Makes `new` and `delete` (block_cache.cpp) reuse up to 16 MiB of small freed blocks in the
/// calling thread, except in sanitizer builds. A search would otherwise spend a fifth of its time
/// in malloc() and free(). Call this function only once.
void cache_small_blocks();

}  // namespace stepcast::cli
