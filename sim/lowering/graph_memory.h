// Determines when each tensor of an operator graph is allocated and freed, based on which
// operations access the tensor.
#pragma once

#include "sim/lowering/graph_steps.h"

namespace stepcast {

/// A layer's position in a group of consecutive layers that are checkpointed as a unit. Only the
/// first layer's input is saved, and all layers of the group are recomputed before the last layer's
/// backward pass.
struct RecomputeGroup {
  bool first = true, last = true;
  bool alone() const { return first && last; }
};

/// Inserts allocations (kTake) and frees (kGiveBack) into the step lists, and marks the tensors
/// that outlive the pass that produces them.
///
/// A tensor is allocated when its producer begins, and freed after its last reader ends, which may
/// be in a later pass. A tensor that will be recomputed before its next read is freed without
/// waiting for that read. An operator's temporary, such as an all-gathered input, lives from the
/// first step that accesses it to the last.
///
/// The graph's input must exist when the forward pass begins, and its output gradient when the
/// backward pass begins. The graph's output and input gradient are freed by their consumers.
void place_memory(const OperatorGraph& graph, GraphSteps& steps, RecomputeGroup group = {});

}  // namespace stepcast
