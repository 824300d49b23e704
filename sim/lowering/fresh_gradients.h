// Handles "fresh" weight gradients: buffers that a backward pass allocates and overwrites, instead
// of accumulating into a buffer that was zeroed at the start of the step.
#pragma once

#include "sim/lowering/stage_buffers.h"

namespace stepcast {

/// Returns whether the backward pass of a microbatch with `role` allocates new weight-gradient
/// buffers and overwrites them, instead of accumulating into buffers that were zeroed at the start
/// of the step.
bool has_fresh_gradients(const Step& step, MicrobatchRole role);

/// Allocates the weight-gradient buffers that are first written by the backward pass of `graph` (a
/// layer, the embedding or the head). Zeroes the elements that no kernel writes: padding, and
/// weights without a gradient.
void allocate_gradients(StageWriter& writer, const GraphInstance& graph);

}  // namespace stepcast
