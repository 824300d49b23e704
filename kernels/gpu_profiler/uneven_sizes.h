// Chooses the tokens per expert and the document lengths for kernel benchmarks. A kernel's
// dimensions specify only the total work, so these functions deterministically pick individual
// sizes that add up to it.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/compute/dims.h"

namespace stepcast {

/// Returns the tokens of each of `groups` experts that have `mean` tokens on average. With
/// `unequal`, they range from a half to three halves of the mean. Each is a multiple of `multiple`
/// and may be 0; their sum is groups * mean, rounded down to such a multiple.
std::vector<std::int64_t> group_sizes(std::int64_t groups, std::int64_t mean, bool unequal,
                                      std::int64_t multiple);

struct DocumentSizes {
  std::vector<std::int64_t> keys, queries;
};

/// Returns the lengths of the fewest documents that fill a sequence and need as much attention work
/// as documents of `dims.document` tokens. One document is long, and the others have equal lengths.
/// The result is empty if `dims` has no document mask.
DocumentSizes document_sizes(const AttentionDims& dims);

}  // namespace stepcast
