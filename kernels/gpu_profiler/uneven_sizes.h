// A kernel's dimensions give only the total work of experts and of documents. These functions
// choose individual sizes with that work, the same on every machine.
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

/// Returns the fewest documents that fill a sequence and have the work of `dims.document`: one long
/// document and equally long others. Returns none if `dims` has no document mask.
DocumentSizes document_sizes(const AttentionDims& dims);

}  // namespace stepcast
