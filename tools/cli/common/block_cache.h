// Keeps the small blocks that `delete` frees for the next `new`. A search builds and destroys
// hundreds of programs, and otherwise spends a fifth of its time in malloc() and free().
#pragma once

namespace stepcast::cli {

/// Lets the calling thread keep up to 16 MiB of freed blocks until the process ends. Other threads,
/// and builds with sanitizers, keep none. Call it only once.
void cache_small_blocks();

}  // namespace stepcast::cli
