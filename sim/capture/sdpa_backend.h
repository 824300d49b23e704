// Chooses the backend of scaled_dot_product_attention for a step that was not captured as it is.
// These are simplified rules; tools/python/stepcast_capture/attention.py has PyTorch's full ones.
#pragma once

#include <cstdint>
#include <string>

#include "sim/capture/record.h"

namespace stepcast {

/// Returns the compute capability of the captured GPU, or 0 for a CPU.
std::int64_t capability_of(const RankHeader& header);

/// Returns whether the captured release of PyTorch tries cuDNN first on a GPU with `capability`.
bool prefers_cudnn(const RankHeader& header, std::int64_t capability);

/// Returns the name of the forward operator for `query` and values with heads of size `value_dim`,
/// on a GPU with `capability`.
std::string attention_operator(const RankHeader& header, std::int64_t capability,
                               const RecordedTensor& query, std::int64_t value_dim, bool has_mask);

}  // namespace stepcast
