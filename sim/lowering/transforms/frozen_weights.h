// Weights that stay as they are have no gradients, and what lies before all weights that change
// needs no backward pass. This takes both out of the graphs of a model's parts, from which steps
// and memory follow.
#pragma once

#include "sim/model/operators.h"

namespace stepcast {

/// Leaves out of the backward pass what no trained weight needs: the gradients of frozen weights,
/// and gradients that no kernel reads. Kernels that make several results go on without those. What
/// only such kernels read is kept no longer. `behind_trained` says that an earlier part reads the
/// gradient of the input.
void leave_out_gradients(OperatorGraph& graph, bool behind_trained);

/// Whether any kernel is left in its backward pass.
bool has_backward_pass(const OperatorGraph& graph);

}  // namespace stepcast
