// Merges the attention results for several sets of keys, each weighted by its share of the softmax
// [Dao et al. 2022, FlashAttention, section 3.1].
#pragma once

#include "kernels/launch/launch.h"

namespace stepcast {

/// Implements add_gradient with KernelArguments::merges_attention: merges (x, log_sum of x) into
/// (sum, log_sum of sum). Arithmetic is double.
void merge_attention(const Launch& launch);

}  // namespace stepcast
