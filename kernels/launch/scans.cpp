// Launchers of the gated delta rule, Mamba-2's scan, and the causal convolution that precedes both.
// There are no optimized CPU versions, so CPU ranks also use these reference kernels. In packed
// sequences, the recurrent state and the convolution window are reset at the start of each
// document.
#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <vector>

#include "kernels/cpu/recurrence.h"
#include "kernels/launch/reference_access.h"
#include "kernels/launch/reference_launchers.h"
#include "sim/base/error.h"
#include "sim/compute/mixer_work.h"

namespace stepcast {
namespace {

/// The epsilon that flash-linear-attention adds to the squared L2 norms of queries and keys.
constexpr double kLengthEpsilon = 1e-6;

double logistic(double x) { return 1 / (1 + std::exp(-x)); }
double softplus(double x) { return std::max(x, 0.0) + std::log1p(std::exp(-std::abs(x))); }

/// Returns the index of the token in row `row` within its document, or within its sequence if
/// documents are not packed.
std::int64_t tokens_before(const Launch& launch, std::int64_t row) {
  const std::int64_t in_sequence = row % launch.kernel.dims[1];
  if (launch.positions.empty()) return in_sequence;
  STEPCAST_CHECK(row < std::ssize(launch.positions), "a scan has more tokens than positions");
  return std::min<std::int64_t>(in_sequence, launch.positions[static_cast<std::size_t>(row)]);
}

using SummedResult = BufferedResult<double>;

void add_head(SummedResult& result, std::int64_t row, std::int64_t head,
              const std::vector<double>& values) {
  std::int64_t column = head * std::ssize(values);
  for (const double value : values) result.add(row, column++, value);
}

/// Returns the convolution of one channel at one token, before SiLU.
double convolved(const Launch& launch, std::int64_t row, std::int64_t channel) {
  const LiveOperand &x = launch.operands[0], &weight = launch.operands[1],
                    &bias = launch.operands[2];
  const std::int64_t last = causal_conv_dims(launch.kernel).window - 1;
  double sum = bias ? get(bias, 0, channel) : 0;
  for (std::int64_t back = std::min(last, tokens_before(launch, row)); back >= 0; --back)
    sum += get(weight, channel, last - back) * get(x, row - back, channel);
  return sum;
}

std::vector<double> head_at(const LiveOperand& operand, std::int64_t row, std::int64_t head,
                            std::int64_t size) {
  std::vector<double> values(static_cast<std::size_t>(size));
  std::int64_t column = head * size;
  for (double& value : values) value = get(operand, row, column++);
  return values;
}

double dot_product(const std::vector<double>& x, const std::vector<double>& y) {
  return std::inner_product(x.begin(), x.end(), y.begin(), 0.0);
}

/// Returns `x` scaled to the L2 norm `length`.
std::vector<double> with_length(std::vector<double> x, double length) {
  const double factor = length / std::sqrt(dot_product(x, x) + kLengthEpsilon);
  for (double& element : x) element *= factor;
  return x;
}

/// Backpropagates through with_length(), which rescales `x` to the L2 norm `length`. `d` is the
/// gradient of the output. Returns the gradient of `x`.
std::vector<double> with_length_gradient(const std::vector<double>& x, double length,
                                         std::vector<double> d) {
  const double squares = dot_product(x, x) + kLengthEpsilon, along = dot_product(x, d) / squares;
  for (std::size_t i = 0; i < x.size(); ++i)
    d[i] = (d[i] - along * x[i]) * length / std::sqrt(squares);
  return d;
}

/// Computes the gated delta rule or Mamba-2's scan for one value head of one sequence.
class ScanHead {
 public:
  /// The operand indices of the inputs, for both the gated delta rule and Mamba-2's scan. The input
  /// gradients are in the same order. For the delta rule, kOther is the logit b of the write gate.
  /// For Mamba-2, it is the weight of the skip connection.
  enum Input : std::uint8_t { kQ, kK, kV, kStep, kOther, kALog, kDtBias, kNumInputs };

  ScanHead(const Launch& launch, bool delta_rule, std::int64_t sequence, std::int64_t head)
      : launch_(launch),
        dims_(scan_dims(launch.kernel)),
        first_(sequence * dims_.seq),
        head_(head),
        key_head_(head / (dims_.value_heads / dims_.key_heads)),
        rate_(std::exp(get(launch.operands[kALog], 0, head))),
        skip_(delta_rule ? 0 : get(launch.operands[kOther], 0, head)),
        recurrence_{.delta_rule = delta_rule} {
    for (std::int64_t t = 0; t < dims_.seq; ++t) recurrence_.tokens.push_back(inputs(first_ + t));
  }

  void forward(const LiveOperand& output) const {
    const cpu::RecurrenceOutputs outputs = cpu::recurrence_forward(recurrence_);
    for (std::size_t t = 0; t < outputs.size(); ++t) {
      std::int64_t column = head_ * dims_.value_dim;
      for (std::size_t j = 0; j < outputs[t].size(); ++j)
        put(output, row_of(t), column++, outputs[t][j] + skip_ * recurrence_.tokens[t].v[j]);
    }
  }

  void backward(const LiveOperand& doutput, std::vector<SummedResult>& gradients) const {
    cpu::RecurrenceOutputs doutputs;
    for (std::int64_t t = 0; t < dims_.seq; ++t)
      doutputs.push_back(head_at(doutput, first_ + t, head_, dims_.value_dim));
    std::vector<cpu::RecurrenceInput> dinputs = cpu::recurrence_backward(recurrence_, doutputs);
    for (std::size_t t = 0; t < dinputs.size(); ++t) {
      cpu::RecurrenceInput& d = dinputs[t];
      const cpu::RecurrenceInput& token = recurrence_.tokens[t];
      const std::int64_t row = row_of(t);
      if (recurrence_.delta_rule) {
        d.q = with_length_gradient(key_input(kQ, row), query_length(), d.q);
        d.k = with_length_gradient(key_input(kK, row), 1, d.k);
        gradients[kOther].add(row, head_, d.gain * token.gain * (1 - token.gain));
      } else {
        for (std::size_t j = 0; j < d.v.size(); ++j) d.v[j] += skip_ * doutputs[t][j];
        gradients[kOther].add(0, head_, dot_product(doutputs[t], token.v));
        add_step_gradient(row, 0, d.gain, gradients);
      }
      add_head(gradients[kQ], row, key_head_, d.q);
      add_head(gradients[kK], row, key_head_, d.k);
      add_head(gradients[kV], row, head_, d.v);
      for (std::int64_t i = 0; i < dims_.key_dim; ++i) {
        const double dstep = -rate_ * d.log_decay[static_cast<std::size_t>(i)];
        gradients[kALog].add(0, head_, dstep * softplus(step_logit(row, i)));
        add_step_gradient(row, i, dstep, gradients);
      }
    }
  }

 private:
  std::int64_t row_of(std::size_t token) const { return first_ + static_cast<std::int64_t>(token); }
  double query_length() const { return 1 / std::sqrt(static_cast<double>(dims_.key_dim)); }
  std::vector<double> key_input(Input input, std::int64_t row) const {
    return head_at(launch_.operands[input], row, key_head_, dims_.key_dim);
  }
  std::int64_t step_column(std::int64_t channel) const {
    return head_ * dims_.decays + channel % dims_.decays;
  }
  double step_logit(std::int64_t row, std::int64_t channel) const {
    const std::int64_t column = step_column(channel);
    return get(launch_.operands[kStep], row, column) + get(launch_.operands[kDtBias], 0, column);
  }

  /// Backpropagates `dstep`, the gradient of the scan's time step dt = softplus(step_logit()). Adds
  /// the result to the gradients of the kStep input and of dt_bias.
  void add_step_gradient(std::int64_t row, std::int64_t channel, double dstep,
                         std::vector<SummedResult>& gradients) const {
    const double dlogit = dstep * logistic(step_logit(row, channel));
    gradients[kStep].add(row, step_column(channel), dlogit);
    gradients[kDtBias].add(0, step_column(channel), dlogit);
  }

  cpu::RecurrenceInput inputs(std::int64_t row) const {
    cpu::RecurrenceInput token{.q = key_input(kQ, row),
                               .k = key_input(kK, row),
                               .v = head_at(launch_.operands[kV], row, head_, dims_.value_dim)};
    const bool resets = tokens_before(launch_, row) == 0;
    for (std::int64_t i = 0; i < dims_.key_dim; ++i)
      token.log_decay.push_back(resets ? -std::numeric_limits<double>::infinity()
                                       : -rate_ * softplus(step_logit(row, i)));
    if (recurrence_.delta_rule) {
      token.q = with_length(token.q, query_length());
      token.k = with_length(token.k, 1);
      token.gain = logistic(get(launch_.operands[kOther], row, head_));
    } else {
      token.gain = softplus(step_logit(row, 0));
    }
    return token;
  }

  const Launch& launch_;
  ScanDims dims_;
  std::int64_t first_, head_, key_head_;
  double rate_, skip_;
  cpu::Recurrence recurrence_;
};

template <typename Visit>
void for_each_scan_head(const Launch& launch, Visit visit) {
  const KernelKind kind = launch.kernel.kind;
  const bool delta_rule =
      kind == KernelKind::kDeltaRuleForward || kind == KernelKind::kDeltaRuleBackward;
  const ScanDims dims = scan_dims(launch.kernel);
  for (std::int64_t sequence = 0; sequence < dims.batch; ++sequence)
    for (std::int64_t head = 0; head < dims.value_heads; ++head)
      visit(ScanHead(launch, delta_rule, sequence, head));
}

}  // namespace

void reference_causal_conv_forward(const Launch& launch) {
  const CausalConvDims dims = causal_conv_dims(launch.kernel);
  for (std::int64_t row = 0; row < dims.batch * dims.seq; ++row)
    for (std::int64_t channel = 0; channel < dims.channels; ++channel) {
      const double sum = convolved(launch, row, channel);
      put(launch.operands[3], row, channel, sum * logistic(sum));
    }
}

void reference_causal_conv_backward(const Launch& launch) {
  const LiveOperand &x = launch.operands[0], &weight = launch.operands[1], &dy = launch.operands[3];
  SummedResult dx(launch.operands[4]), dweight(launch.operands[5]), dbias(launch.operands[6]);
  const CausalConvDims dims = causal_conv_dims(launch.kernel);
  const std::int64_t last = dims.window - 1;
  for (std::int64_t row = 0; row < dims.batch * dims.seq; ++row)
    for (std::int64_t channel = 0; channel < dims.channels; ++channel) {
      const double sum = convolved(launch, row, channel), gate = logistic(sum);
      const double dsum = get(dy, row, channel) * gate * (1 + sum * (1 - gate));
      dbias.add(0, channel, dsum);
      for (std::int64_t back = std::min(last, tokens_before(launch, row)); back >= 0; --back) {
        dx.add(row - back, channel, dsum * get(weight, channel, last - back));
        dweight.add(channel, last - back, dsum * get(x, row - back, channel));
      }
    }
  for (const SummedResult* gradient : {&dx, &dweight, &dbias}) gradient->finish();
}

void reference_scan_forward(const Launch& launch) {
  const LiveOperand &output = launch.operands[ScanHead::kNumInputs],
                    &saved = launch.operands.back();
  for_each_scan_head(launch, [&](const ScanHead& head) { head.forward(output); });
  if (saved) clear(saved);
}

void reference_scan_backward(const Launch& launch) {
  const LiveOperand& doutput = launch.operands[ScanHead::kNumInputs];
  std::vector<SummedResult> gradients;
  // Collect the operands for the input gradients. They come after the inputs and two more operands:
  // the output gradient and the forward pass's `saved` buffer.
  for (const LiveOperand& result :
       launch.operands.subspan(ScanHead::kNumInputs + 2, ScanHead::kNumInputs))
    gradients.emplace_back(result);
  for_each_scan_head(launch, [&](const ScanHead& head) { head.backward(doutput, gradients); });
  for (const SummedResult& gradient : gradients) gradient.finish();
}

}  // namespace stepcast
