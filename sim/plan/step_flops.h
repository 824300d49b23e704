// The FLOPs and tokens of a training step, as throughput and MFU count them.
#pragma once

#include "sim/base/quantity.h"
#include "sim/model/model.h"
#include "sim/model/part_work.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns the model FLOPs of a training step. A layer counts its forward FLOPs once for the
/// forward pass, once more if it computes input gradients, and once more if it computes weight
/// gradients. The forward pass of a distillation teacher or of DPO's reference model is included.
/// Without frozen weights or such a model, the result equals training_flops().
Flops step_flops(const Model& model, const Training& training);
/// Returns step_flops() in two variants: one counts the full attention matrix, and the other only
/// the entries that a causal mask keeps.
FlopsByMask step_flops_by_mask(const Model& model, const Training& training);

/// Returns the number of tokens in a global batch, or the number of samples for a model without
/// tokens. For variable-length samples it returns the mean and, like step_flops(), excludes
/// padding.
double step_tokens(const Model& model, const Training& training);
/// Returns the mean number of samples that a step reads from the data set, including samples that
/// are dropped for being too long.
double step_samples(const Training& training);

/// Returns the fraction of a training step's FLOPs that the distillation teacher's forward pass
/// takes.
double teacher_share(const Model& model, const Training& training);

}  // namespace stepcast
