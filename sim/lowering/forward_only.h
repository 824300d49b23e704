// Reduces a training step to its forward passes, by removing the backward passes and the optimizer
// update.
#pragma once

#include <cstdint>

#include "sim/plan/plan.h"
#include "sim/program/job.h"

namespace stepcast {

/// Returns `plan` changed to the GPipe schedule, which runs all forward passes first, and without
/// recomputation. The assignment of layers to stages is kept unless the plan has virtual stages.
Plan forward_first(Plan plan);

/// Returns `job` reduced to the forward passes of its first `microbatches` microbatches. The job's
/// plan must come from forward_first(). The result never frees activations, so use it only for
/// timing, not for memory estimates.
Job forward_only(Job job, std::uint32_t microbatches);

}  // namespace stepcast
