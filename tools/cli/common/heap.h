// Saves page faults, which otherwise take a sixth of a large prediction's time.
#pragma once

namespace stepcast::cli {

/// Makes the allocator keep freed memory, and asks for huge pages for the next 120 MiB of the heap.
/// Only the first call has an effect, and a system that refuses either is merely slower.
void prepare_heap();

}  // namespace stepcast::cli
