// Distillation loss: the KL divergence between the softmaxes of the student's and the teacher's
// logits, both divided by a temperature. Like the cross-entropy (cross_entropy.h), it works on the
// rank's vocabulary shard, with an all-reduce between the two steps.
//
// With s = (logit - maximum) / temperature for the student, and q likewise for the teacher:
//   1. divergence_sums       sum e^s, sum e^q and sum e^q (q - s), each over the vocabulary
//   2. divergence_of         log(sum e^s) - log(sum e^q) + sum e^q (q - s) / sum e^q
//   backward                 temperature (e^s / sum e^s - e^q / sum e^q)
// The loss is the divergence times the squared temperature, which preserves the gradient magnitude
// [Hinton et al. 2015, section 2].
#pragma once

#include "kernels/shapes/divergence.h"

namespace stepcast::cpu {

/// Computes the per-token sums that the KL divergence needs, over this rank's vocabulary shard:
/// `sums` (3, tokens) gets sum e^s, sum e^q and sum e^q (q - s), where s and q are the student's
/// and the teacher's (logit - maximum) / temperature.
template <typename T>
void divergence_sums(const DivergenceShape& shape, const T* student, const T* teacher,
                     const DivergenceMaxima& maxima, float* sums);

/// Returns the distillation loss: the KL divergence times the squared temperature, summed over the
/// tokens. `sums` is the all-reduced output of divergence_sums().
double divergence_of(const DivergenceShape& shape, const float* sums);

/// Overwrites `gradient` with the gradient of the distillation loss with respect to the student's
/// logits, times `scale`. Padding columns get 0.
template <typename T>
void divergence_gradient(const DivergenceShape& shape, const T* student, const T* teacher,
                         const DivergenceMaxima& maxima, const float* sums, float scale,
                         T* gradient);

}  // namespace stepcast::cpu
