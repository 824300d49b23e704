// Merges the attention results for several sets of keys, each weighted by its share of the softmax
// [Dao et al. 2022, FlashAttention, section 3.1].
#pragma once

#include "kernels/launch/launch.h"

namespace stepcast {

/// Merges the attention output for one set of keys into a running output, weighting both by their
/// log-sum-exps, in double precision. The operands are the new output, the running output, and the
/// log-sum-exp of each. The running output and its log-sum-exp are updated in place. Launchers of
/// the add_gradient kernel call this function when KernelArguments::merges_attention is set.
void merge_attention(const Launch& launch);

}  // namespace stepcast
