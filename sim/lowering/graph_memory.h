// Derives when a graph's tensors are allocated and freed from the steps that access them.
#pragma once

#include "sim/lowering/graph_steps.h"

namespace stepcast {

/// A layer's position in a group of consecutive layers that are recomputed together, before the
/// backward pass of the last one. Only the first layer's input is saved.
struct RecomputeGroup {
  bool first = true, last = true;
  bool alone() const { return first && last; }
};

/// Inserts allocations (kTake) and frees (kGiveBack) into the step lists, and marks the tensors
/// that outlive their pass. A tensor is allocated when its producer begins and freed after its last
/// reader ends, in whichever pass; a tensor that is recomputed before its next read is freed
/// without waiting for that read. An operator's temporary (a gathered input) lives from the first
/// step that accesses it to the last. The graph's input exists when the forward pass begins, and
/// its output gradient when the backward pass begins. Its output and its input gradient are left
/// for their consumers to free.
void place_memory(const OperatorGraph& graph, GraphSteps& steps, RecomputeGroup group = {});

}  // namespace stepcast
