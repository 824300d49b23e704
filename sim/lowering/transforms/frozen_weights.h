// Removes the backward computation that frozen weights make unnecessary: their own gradients, and
// the backward pass of operators that precede all trainable weights. This runs on the operator
// graphs before kernel order and memory usage are derived from them.
#pragma once

#include "sim/model/operators.h"

namespace stepcast {

/// Removes from the backward pass everything that no trainable weight needs: gradients of frozen
/// weights, and gradients that no kernel reads. Kernels with several outputs keep their other
/// outputs. Activations that only removed kernels read are no longer saved. `behind_trained` means
/// that an earlier layer is trainable, so the input gradient is needed. With `linears_save_inputs`,
/// an unquantized linear layer with a backward pass saves its input even if it is frozen, as the
/// linear function of DeepSpeed's ZeRO-3 does.
void leave_out_gradients(OperatorGraph& graph, bool behind_trained, bool linears_save_inputs);

/// Returns whether any kernel remains in the graph's backward pass.
bool has_backward_pass(const OperatorGraph& graph);

/// Adds a minimal backward pass to a graph that has none. The pass only stores the gradient of the
/// graph's output, as autograd does after `requires_grad_()` on that tensor.
void require_output_gradient(OperatorGraph& graph);

}  // namespace stepcast
