// Replaces the global `new` and `delete` with versions that reuse small freed blocks. A search
// builds and destroys hundreds of programs, and would otherwise spend a fifth of its time in
// malloc() and free().
#pragma once

namespace stepcast::cli {

/// Enables the cache for the calling thread, which then keeps up to 16 MiB of freed blocks until
/// the process ends. Other threads and sanitizer builds cache nothing. Call this function only
/// once.
void cache_small_blocks();

}  // namespace stepcast::cli
