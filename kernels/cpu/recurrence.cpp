#include "kernels/cpu/recurrence.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <numeric>

namespace stepcast::cpu {
namespace {

/// The number of tokens between two state checkpoints. To save memory, the backward pass stores the
/// state at the start of each chunk of this size, and recomputes the other states one chunk at a
/// time.
constexpr std::size_t kRecurrenceChunk = 64;

/// The recurrent state matrix S (key_dim, value_dim), or its gradient.
class RecurrentState {
 public:
  using Vector = std::vector<double>;

  explicit RecurrentState(const RecurrenceInput& token)
      : rows_(token.k.size(), Vector(token.v.size())) {}

  void decay(const Vector& log_decay) {
    for (std::size_t i = 0; i < rows_.size(); ++i) {
      const double factor = std::exp(log_decay[i]);
      for (double& element : rows_[i]) element *= factor;
    }
  }

  /// Adds a scaled outer product to the state: S += factor * key * value'.
  void add_outer(double factor, const Vector& key, const Vector& value) {
    for (std::size_t i = 0; i < rows_.size(); ++i) add_scaled(factor * key[i], value, rows_[i]);
  }

  /// Returns the matrix-vector product transpose(S) * key.
  Vector read(const Vector& key) const {
    Vector value(rows_.front().size());
    for (std::size_t i = 0; i < rows_.size(); ++i) add_scaled(key[i], rows_[i], value);
    return value;
  }

  /// Returns the matrix-vector product S * value.
  Vector times(const Vector& value) const {
    Vector key(rows_.size());
    for (std::size_t i = 0; i < rows_.size(); ++i) key[i] = dot(rows_[i], value);
    return key;
  }

  /// Returns a vector whose element i is the dot product of row i of S and row i of `other`.
  Vector row_products(const RecurrentState& other) const {
    Vector products(rows_.size());
    for (std::size_t i = 0; i < rows_.size(); ++i) products[i] = dot(rows_[i], other.rows_[i]);
    return products;
  }

  static double dot(const Vector& x, const Vector& y) {
    return std::inner_product(x.begin(), x.end(), y.begin(), 0.0);
  }
  /// Computes y += factor * x.
  static void add_scaled(double factor, const Vector& x, Vector& y) {
    for (std::size_t i = 0; i < x.size(); ++i) y[i] += factor * x[i];
  }

 private:
  std::vector<Vector> rows_;
};

/// Returns the value vector that a token writes into the state, before it is scaled by token.gain.
/// With the delta rule, this is v - transpose(S) * k; otherwise it is v. S is `decayed`, the state
/// after the token's decay has been applied.
std::vector<double> written_value(const RecurrenceInput& token, bool delta_rule,
                                  const RecurrentState& decayed) {
  std::vector<double> value = token.v;
  if (delta_rule) RecurrentState::add_scaled(-1, decayed.read(token.k), value);
  return value;
}

void advance_state(const RecurrenceInput& token, bool delta_rule, RecurrentState& state) {
  state.decay(token.log_decay);
  state.add_outer(token.gain, token.k, written_value(token, delta_rule, state));
}

/// Backpropagates through one token and returns the gradients of its inputs. `before` and `after`
/// are the recurrent states before and after the token. `dstate` holds the gradient with respect to
/// `after` on entry, and with respect to `before` on return.
RecurrenceInput token_gradient(const RecurrenceInput& token, bool delta_rule,
                               const std::vector<double>& doutput, RecurrentState before,
                               const RecurrentState& after, RecurrentState& dstate) {
  before.decay(token.log_decay);
  const std::vector<double> written = written_value(token, delta_rule, before);
  dstate.add_outer(1, token.q, doutput);
  RecurrenceInput d{
      .q = after.times(doutput), .k = dstate.times(written), .v = dstate.read(token.k)};
  d.gain = RecurrentState::dot(d.v, written);
  for (double& element : d.k) element *= token.gain;
  for (double& element : d.v) element *= token.gain;
  if (delta_rule) {
    RecurrentState::add_scaled(-1, before.times(d.v), d.k);
    dstate.add_outer(-1, token.k, d.v);
  }
  d.log_decay = dstate.row_products(before);
  dstate.decay(token.log_decay);
  return d;
}

}  // namespace

RecurrenceOutputs recurrence_forward(const Recurrence& recurrence) {
  RecurrentState state(recurrence.tokens.front());
  RecurrenceOutputs outputs;
  for (const RecurrenceInput& token : recurrence.tokens) {
    advance_state(token, recurrence.delta_rule, state);
    outputs.push_back(state.read(token.q));
  }
  return outputs;
}

std::vector<RecurrenceInput> recurrence_backward(const Recurrence& recurrence,
                                                 const RecurrenceOutputs& doutputs) {
  const auto& [delta_rule, tokens] = recurrence;
  RecurrentState state(tokens.front()), dstate(tokens.front());
  std::vector<RecurrentState> checkpoints;
  for (std::size_t t = 0; t < tokens.size(); ++t) {
    if (t % kRecurrenceChunk == 0) checkpoints.push_back(state);
    advance_state(tokens[t], delta_rule, state);
  }
  std::vector<RecurrenceInput> gradients(tokens.size());
  for (std::size_t chunk = checkpoints.size(); chunk-- > 0;) {
    const std::size_t first = chunk * kRecurrenceChunk;
    const std::size_t count = std::min(kRecurrenceChunk, tokens.size() - first);
    std::vector<RecurrentState> states = {checkpoints[chunk]};
    for (std::size_t i = 0; i < count; ++i) {
      states.push_back(states.back());
      advance_state(tokens[first + i], delta_rule, states.back());
    }
    for (std::size_t i = count; i-- > 0;)
      gradients[first + i] = token_gradient(tokens[first + i], delta_rule, doutputs[first + i],
                                            states[i], states[i + 1], dstate);
  }
  return gradients;
}

}  // namespace stepcast::cpu
