// Chooses the tokens per expert and the document lengths for kernel benchmarks. A kernel's
// dimensions specify only the total work, so these functions deterministically pick individual
// sizes that add up to it.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/compute/dims.h"

namespace stepcast {

/// Returns the token count of each of `groups` experts, with an average of `mean`. If `unequal` is
/// set, the counts range from 0.5 * mean to 1.5 * mean. Each count is a multiple of `multiple` and
/// may be 0. The counts sum to groups * mean, rounded down to a multiple of `multiple`.
std::vector<std::int64_t> group_sizes(std::int64_t groups, std::int64_t mean, bool unequal,
                                      std::int64_t multiple);

struct DocumentSizes {
  std::vector<std::int64_t> keys, queries;
};

/// Splits a sequence into documents and returns their lengths. The lengths are chosen so that
/// attention does as much work per token as with documents of `dims.document` tokens, using as few
/// documents as possible: one long document, followed by documents of equal length. Returns empty
/// vectors if `dims` has no document mask.
DocumentSizes document_sizes(const AttentionDims& dims);

}  // namespace stepcast
