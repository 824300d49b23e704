// Fused attention with a document mask, for launchers whose kernels attend over whole sequences.
#pragma once

#include "kernels/launch/launch.h"

namespace stepcast {

/// Returns the number of leading tokens of `positions` that belong to the same document. The
/// positions count up within a document and restart at 0. Takes logarithmic time, since the host
/// calls it for every kernel that it launches on a document.
std::int64_t tokens_of_first_document(std::span<const std::int32_t> positions);

/// Calls `attention`, the forward or backward launcher, for each document of `launch` as a sequence
/// of its own. Launch::positions gives the boundaries; a benchmark has none, and gets documents of
/// AttentionDims::document tokens. `log_sum` holds one (heads, tokens) matrix per document.
void for_each_document(const Launch& launch, Launcher attention);

}  // namespace stepcast
