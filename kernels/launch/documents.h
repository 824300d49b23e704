// Implements document masking for attention kernels that do not support it, by launching the kernel
// once per document.
#pragma once

#include "kernels/launch/launch.h"

namespace stepcast {

/// Returns the number of tokens at the start of `positions` that belong to the first document.
/// `positions` holds position IDs, which increase by 1 within a document and restart at 0 in the
/// next. Uses binary search, because the host calls this function for every per-document kernel
/// launch.
std::int64_t tokens_of_first_document(std::span<const std::int32_t> positions);

/// Calls `attention`, a forward or backward attention launcher, once per document of `launch`,
/// treating each document as a separate sequence. The document boundaries come from
/// Launch::positions. If that is empty, as in benchmarks, sequences are split into documents of
/// AttentionDims::document tokens. The log-sum-exp operand is laid out as one (heads, tokens)
/// matrix per document.
void for_each_document(const Launch& launch, Launcher attention);

}  // namespace stepcast
