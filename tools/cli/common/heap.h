// Tunes the heap to reduce page faults, which otherwise take a sixth of a large prediction's time.
#pragma once

namespace stepcast::cli {

/// Configures the allocator to keep freed memory, and requests huge pages for the next 120 MiB of
/// the heap. Only the first call has an effect. Failures are ignored, because they affect only
/// speed.
void prepare_heap();

}  // namespace stepcast::cli
