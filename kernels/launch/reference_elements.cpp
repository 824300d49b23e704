// Kernels that work element by element, and the table.
#include <algorithm>
#include <cmath>
#include <vector>

#include "kernels/launch/cpu_launchers.h"
#include "kernels/launch/merged_attention.h"
#include "kernels/launch/reference_access.h"
#include "kernels/launch/reference_launchers.h"
#include "kernels/shapes/norm.h"
#include "sim/base/error.h"

namespace stepcast {
namespace {

constexpr double kPi = 3.14159265358979323846;
constexpr double kRotaryBase = 10000;  // Su et al. 2021, section 3.2.2

using Function = KernelArguments::Function;

double sigmoid(double x) { return 1 / (1 + std::exp(-x)); }

/// The tanh form of GELU [Hendrycks and Gimpel 2016, section 2].
double value_of(Function function, double x) {
  switch (function) {
    case Function::kGelu:
      return 0.5 * x * (1 + std::tanh(std::sqrt(2 / kPi) * (x + 0.044715 * x * x * x)));
    case Function::kRelu:
      return x <= 0 ? 0 : x;
    case Function::kSigmoid:
      return sigmoid(x);
    case Function::kSquaredRelu:
      return x <= 0 ? 0 : x * x;
    case Function::kSilu:
      return x * sigmoid(x);
  }
  return 0;
}

double slope_of(Function function, double x) {
  switch (function) {
    case Function::kSigmoid:
      return sigmoid(x) * sigmoid(-x);
    case Function::kSquaredRelu:
      return x > 0 ? 2 * x : 0;
    case Function::kGelu: {
      const double t = std::tanh(std::sqrt(2 / kPi) * (x + 0.044715 * x * x * x));
      const double inner = std::sqrt(2 / kPi) * (1 + 3 * 0.044715 * x * x);
      return 0.5 * (1 + t) + 0.5 * x * (1 - t * t) * inner;
    }
    case Function::kRelu:
      return x > 0 ? 1 : 0;
    case Function::kSilu:
      return sigmoid(x) * (1 + x * (1 - sigmoid(x)));
  }
  return 0;
}

template <typename Visit>
void for_each(const Layout& layout, Visit visit) {
  for (std::int64_t r = 0; r < layout.rows; ++r)
    for (std::int64_t c = 0; c < layout.columns; ++c) visit(r, c);
}

/// Pairs are (i, i + head_dim / 2), as in GPT-NeoX and Llama.
void rotary(const Launch& launch, double direction) {
  const LiveOperand &x = launch.operands[0], &y = launch.operands[1];
  const std::int64_t dim = launch.arguments.head_dim, half = dim / 2;
  for_each(x.layout, [&](std::int64_t r, std::int64_t c) {
    if (c >= launch.arguments.rotated) return put(y, r, c, get(x, r, c));
    const std::int64_t in_head = c % dim, pair = in_head % half;
    const double angle =
        direction * static_cast<double>(position_of(launch.arguments, r)) *
        std::pow(kRotaryBase, -2 * static_cast<double>(pair) / static_cast<double>(dim));
    const bool first = in_head < half;
    const double other = get(x, r, first ? c + half : c - half);
    put(y, r, c, get(x, r, c) * std::cos(angle) + (first ? -1 : 1) * other * std::sin(angle));
  });
}

std::int64_t position(const Launch& launch, const LiveOperand& x, std::int64_t row) {
  return embedded_position(launch, launch.index * x.layout.rows + row);
}

/// The columns of one token that a gated norm normalizes together.
class GatedHead {
 public:
  GatedHead(const Launch& launch, std::int64_t row, std::int64_t first)
      : launch_(launch), row_(row) {
    const std::int64_t size = launch.arguments.head_dim;
    double squares = 0;
    for (std::int64_t c = first; c < first + size; ++c)
      squares += normed_input(c) * normed_input(c);
    scale_ = 1 / std::sqrt(squares / static_cast<double>(size) + NormShape{}.epsilon);
  }

  double scale() const { return scale_; }
  double x(std::int64_t c) const { return get(launch_.operands[0], row_, c); }
  double gate(std::int64_t c) const {
    return value_of(launch_.arguments.function, get(launch_.operands[1], row_, c));
  }
  double gate_slope(std::int64_t c) const {
    return slope_of(launch_.arguments.function, get(launch_.operands[1], row_, c));
  }
  double weight(std::int64_t c) const {
    return get(launch_.operands[2], 0, c % launch_.operands[2].layout.columns);
  }
  double normed_input(std::int64_t c) const {
    return launch_.arguments.gate_first ? x(c) * gate(c) : x(c);
  }
  /// In either order of gate and norm, y = x gate weight scale.
  double output(std::int64_t c) const { return x(c) * gate(c) * weight(c) * scale_; }

 private:
  const Launch& launch_;
  std::int64_t row_;
  double scale_ = 0;
};

template <typename Visit>
void for_each_gated_head(const Launch& launch, Visit visit) {
  const std::int64_t size = launch.arguments.head_dim;
  STEPCAST_CHECK(size > 0 && launch.kernel.dims[1] % size == 0, "heads do not fill a gated norm");
  for (std::int64_t row = 0; row < launch.kernel.dims[0]; ++row)
    for (std::int64_t first = 0; first < launch.kernel.dims[1]; first += size)
      visit(GatedHead(launch, row, first), row, first, first + size);
}

}  // namespace

void reference_activation_forward(const Launch& launch) {
  const LiveOperand &x = launch.operands[0], &y = launch.operands[1];
  for_each(x.layout, [&](std::int64_t r, std::int64_t c) {
    put(y, r, c, value_of(launch.arguments.function, get(x, r, c)));
  });
}

void reference_activation_backward(const Launch& launch) {
  const LiveOperand &x = launch.operands[0], &dy = launch.operands[1], &dx = launch.operands[2];
  for_each(x.layout, [&](std::int64_t r, std::int64_t c) {
    put(dx, r, c, get(dy, r, c) * slope_of(launch.arguments.function, get(x, r, c)));
  });
}

void reference_swiglu_forward(const Launch& launch) {
  const LiveOperand &gate = launch.operands[0], &factor = launch.operands[1],
                    &y = launch.operands[2];
  for_each(y.layout, [&](std::int64_t r, std::int64_t c) {
    put(y, r, c, value_of(launch.arguments.function, get(gate, r, c)) * get(factor, r, c));
  });
}

void reference_swiglu_backward(const Launch& launch) {
  const LiveOperand &gate = launch.operands[0], &factor = launch.operands[1],
                    &dy = launch.operands[2], &dgate = launch.operands[3],
                    &dfactor = launch.operands[4];
  for_each(dy.layout, [&](std::int64_t r, std::int64_t c) {
    const double g = get(gate, r, c), d = get(dy, r, c);
    const double f = get(factor, r, c);
    put(dgate, r, c, d * f * slope_of(launch.arguments.function, g));
    put(dfactor, r, c, d * value_of(launch.arguments.function, g));
  });
}

void reference_gated_norm_forward(const Launch& launch) {
  for_each_gated_head(
      launch, [&](const GatedHead& head, std::int64_t row, std::int64_t first, std::int64_t end) {
        for (std::int64_t c = first; c < end; ++c) put(launch.operands[3], row, c, head.output(c));
      });
}

void reference_gated_norm_backward(const Launch& launch) {
  const LiveOperand &dy = launch.operands[3], &dx = launch.operands[4], &dgate = launch.operands[5],
                    &dweight = launch.operands[6];
  const bool gate_first = launch.arguments.gate_first;
  const std::int64_t weights = launch.operands[2].layout.columns;
  std::vector<double> sums(static_cast<std::size_t>(weights));
  for_each_gated_head(
      launch, [&](const GatedHead& head, std::int64_t row, std::int64_t first, std::int64_t end) {
        double along = 0;
        for (std::int64_t c = first; c < end; ++c) along += get(dy, row, c) * head.output(c);
        along *= head.scale() * head.scale() / static_cast<double>(end - first);
        for (std::int64_t c = first; c < end; ++c) {
          const double d = get(dy, row, c) * head.scale(), x = head.x(c), gate = head.gate(c);
          // The norm's input has a gradient through the scale, too.
          const double through_scale = -along * head.normed_input(c);
          const double dproduct = d * head.weight(c) + (gate_first ? through_scale : 0);
          sums[static_cast<std::size_t>(c % weights)] += d * x * gate;
          put(dx, row, c, dproduct * gate + (gate_first ? 0 : through_scale));
          put(dgate, row, c, dproduct * x * head.gate_slope(c));
        }
      });
  for (std::int64_t c = 0; dweight && c < weights; ++c)
    put(dweight, 0, c, sums[static_cast<std::size_t>(c)]);
}

namespace {

void reference_rotary_forward(const Launch& launch) { rotary(launch, 1); }
void reference_rotary_backward(const Launch& launch) { rotary(launch, -1); }

/// Nothing is dropped: every element of the mask is 1.
void reference_residual_forward(const Launch& launch) {
  const LiveOperand &x = launch.operands[0], &bias = launch.operands[1],
                    &residual = launch.operands[2], &positions = launch.operands[3],
                    &y = launch.operands[4], &mask = launch.operands[5];
  for_each(x.layout, [&](std::int64_t r, std::int64_t c) {
    double value = get(x, r, c);
    if (bias) value += get(bias, 0, c);
    if (positions) value += get(positions, position(launch, x, r), c);
    if (mask) mask.bytes()[element_at(mask.layout, 0, r, c)] = 1;
    if (residual) value += get(residual, r, c);
    put(y, r, c, value);
  });
}

void reference_residual_backward(const Launch& launch) {
  const LiveOperand &dy = launch.operands[0], &mask = launch.operands[1], &dx = launch.operands[2],
                    &dresidual = launch.operands[3];
  LiveOperand dpositions = launch.operands[4];
  if (dpositions) clear(dpositions);
  dpositions.add = true;
  for_each(dy.layout, [&](std::int64_t r, std::int64_t c) {
    const double kept = mask ? mask.bytes()[element_at(mask.layout, 0, r, c)] : 1;
    const double d = get(dy, r, c);
    put(dx, r, c, d * kept);
    if (dresidual) put(dresidual, r, c, d);
    if (dpositions) put(dpositions, position(launch, dy, r), c, d * kept);
  });
}

void reference_copy(const Launch& launch) {
  if (launch.arguments.merges_attention) return merge_attention(launch);
  for (std::size_t i = 0; i + 1 < launch.operands.size(); i += 2) {
    const LiveOperand &x = launch.operands[i], &y = launch.operands[i + 1];
    for (std::int64_t matrix = 0; matrix < y.layout.matrices(); ++matrix)
      for_each(x ? x.layout : y.layout, [&](std::int64_t r, std::int64_t c) {
        put(y, matrix, r, c, x ? get(x, matrix, r, c) : 0);
      });
  }
}

void reference_blend(const Launch& launch) {
  const KernelArguments& arguments = launch.arguments;
  for (std::size_t i = 0; i + 2 < launch.operands.size(); i += 3) {
    const LiveOperand &x = launch.operands[i], &y = launch.operands[i + 1],
                      &z = launch.operands[i + 2];
    if (!z) continue;
    for_each(z.layout, [&](std::int64_t r, std::int64_t c) {
      put(z, r, c, arguments.scale * get(x, r, c) + arguments.other_scale * get(y, r, c));
    });
  }
}

/// In the order of KernelKind.
constexpr Launcher kReferenceTable[] = {
    reference_gemm_forward,
    reference_gemm_dgrad,
    reference_gemm_wgrad,
    reference_batched_gemm,
    reference_batched_gemm,
    reference_attention_forward,
    reference_attention_backward,
    reference_softmax_forward,
    reference_softmax_backward,
    reference_layer_norm_forward,
    reference_layer_norm_backward,
    reference_rms_norm_forward,
    reference_rms_norm_backward,
    reference_activation_forward,
    reference_activation_backward,
    reference_swiglu_forward,
    reference_swiglu_backward,
    reference_rotary_forward,
    reference_rotary_backward,
    reference_residual_forward,
    reference_residual_backward,
    reference_embedding_forward,
    reference_embedding_backward,
    reference_cross_entropy_forward,
    reference_cross_entropy_backward,
    reference_copy,
    reference_copy,
    reference_copy,
    reference_adam,
    reference_sgd,
    reference_grad_norm,
    reference_convolution_forward,
    reference_convolution_dgrad,
    reference_convolution_wgrad,
    reference_batch_norm_forward,
    reference_batch_norm_backward,
    reference_max_pooling_forward,
    reference_max_pooling_backward,
    reference_average_pooling_forward,
    reference_average_pooling_backward,
    reference_top_k,
    reference_add_sparse,
    reference_quantize,
    reference_dequantize,
    reference_pack_signs,
    reference_unpack_signs,
    reference_lamb_direction,
    reference_lamb_apply,
    reference_frozen_adam,
    reference_adam_8bit,
    reference_factor_sums,
    reference_factor_direction,
    reference_momentum,
    reference_normalize,
    reference_clip_gradient,
    reference_blend,
    reference_orthogonalize,
    reference_route_forward,
    reference_route_backward,
    reference_permute_forward,
    reference_permute_backward,
    reference_unpermute_forward,
    reference_unpermute_backward,
    nullptr,  // scale_channels_forward
    nullptr,  // scale_channels_backward
    nullptr,  // squared_error_forward
    nullptr,  // squared_error_backward
    nullptr,  // ctc_forward
    nullptr,  // ctc_backward
    reference_divergence_forward,
    reference_divergence_backward,
    cpu_preference_loss,
    reference_sparse_gemm_forward,
    reference_sparse_gemm_dgrad,
    cpu_prune_sparse,
    nullptr,  // mask
    reference_fake_quantize,
    nullptr,  // dequantize_weights
    nullptr,  // dequantize_gptq
    reference_gated_norm_forward,
    reference_gated_norm_backward,
    reference_causal_conv_forward,
    reference_causal_conv_backward,
    reference_scan_forward,
    reference_scan_backward,
    reference_scan_forward,
    reference_scan_backward,
    nullptr,  // index_scores_forward
    nullptr,  // index_scores_backward
    nullptr,  // choose_keys
    nullptr,  // sparse_attention_forward
    nullptr,  // sparse_attention_backward
};
static_assert(std::size(kReferenceTable) == kNumKernelKinds);

}  // namespace

LauncherTable reference_launchers() { return kReferenceTable; }

}  // namespace stepcast
