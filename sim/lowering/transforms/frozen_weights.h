// Weights that stay as they are have no gradients, and what lies before all weights that change
// needs no backward pass. This takes both out of the graphs of a model's parts, from which steps
// and memory follow.
#pragma once

#include "sim/model/operators.h"

namespace stepcast {

/// Where a graph stands.
struct Surroundings {
  bool behind_trained = false;  ///< the gradient of its input is read by a part before it
  bool words_frozen = false;    ///< so is the word embedding, which the output matrix may be
};

/// Leaves out of the backward pass what no weight that is trained needs: of OperatorGraph::frozen
/// all weights, and of any graph gradients that nobody reads. Kernels that make several results go
/// on without those. What only such kernels read is kept no longer.
void leave_out_gradients(OperatorGraph& graph, const Surroundings& around);

/// Whether any kernel is left in its backward pass.
bool has_backward_pass(const OperatorGraph& graph);

}  // namespace stepcast
