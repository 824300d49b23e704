// Computes the per-head linear recurrence of the gated delta rule and of Mamba-2's scan, one token
// at a time and in fp64. The state S has shape (key_dim, value_dim) and starts at zero. With ' for
// the transpose, each token updates S and produces an output o:
//   S = diag(exp(log_decay)) S;   S += gain k (v - S' k)';   o = S' q
// Mamba-2 omits the term S' k.
#pragma once

#include <vector>

namespace stepcast::cpu {

/// The inputs of one token, or their gradients. q, k and log_decay have key_dim elements, and v has
/// value_dim. A log_decay of minus infinity resets the state.
struct RecurrenceInput {
  std::vector<double> q = {}, k = {}, v = {}, log_decay = {};
  double gain = 0;
};

struct Recurrence {
  /// Selects the update of the state S for a key k and value v. If true, it adds the outer product
  /// of k and v - transpose(S) * k (the gated delta rule). If false, it adds that of k and v
  /// (Mamba-2).
  bool delta_rule = false;
  std::vector<RecurrenceInput> tokens = {};
};

/// The outputs of the recurrence, or their gradients: a vector of value_dim elements per token.
using RecurrenceOutputs = std::vector<std::vector<double>>;

RecurrenceOutputs recurrence_forward(const Recurrence& recurrence);

/// Returns the gradients of each token's inputs, given the output gradients `doutputs`. Recomputes
/// the recurrent states of the forward pass, one chunk of tokens at a time.
std::vector<RecurrenceInput> recurrence_backward(const Recurrence& recurrence,
                                                 const RecurrenceOutputs& doutputs);

}  // namespace stepcast::cpu
