// Kernels that work element by element, and the table.
#include <algorithm>
#include <map>
#include <utility>

#include "kernels/cpu/activation.h"
#include "kernels/cpu/elementwise.h"
#include "kernels/cpu/rotary.h"
#include "kernels/launch/cpu_launchers.h"
#include "kernels/launch/cpu_results.h"
#include "kernels/launch/launch_shapes.h"
#include "kernels/launch/matrices.h"
#include "kernels/launch/merged_attention.h"
#include "kernels/launch/reference_launchers.h"

namespace stepcast {
namespace {

using Function = KernelArguments::Function;

/// Cosines and sines are made once per length and head dimension.
const RotaryTable& rotary_table(std::int64_t positions, std::int64_t head_dim) {
  thread_local std::map<std::pair<std::int64_t, std::int64_t>, RotaryTable> tables;
  return tables.try_emplace({positions, head_dim}, positions, head_dim).first->second;
}

template <typename T>
void rotary(const Launch& launch, bool inverse) {
  const LiveOperand &x = launch.operands[0], &y = launch.operands[1];
  const KernelArguments& arguments = launch.arguments;
  RotaryShape shape = rotary_shape(launch, x, y);
  const std::int64_t rotated = arguments.rotated;
  const T* from = elements<T>(x);
  T* to = elements<T>(y);
  const RotaryTable& table = rotary_table(
      shape.tokens + std::max(arguments.first_position, arguments.second_position), shape.head_dim);
  const std::int64_t second = arguments.second_from / shape.tokens, sequences = shape.sequences;
  if (second > 0) shape.sequences = second;
  cpu::rotary(shape, table, inverse, from, to);
  if (second > 0) {
    const std::int64_t begin = arguments.second_from * shape.stride;
    shape.sequences = sequences - second;
    shape.first_position = arguments.second_position;
    cpu::rotary(shape, table, inverse, from + begin, to + begin);
  }
  if (from == to) return;
  cpu::copy(CopyShape{.rows = x.layout.rows,
                      .cols = x.layout.columns - rotated,
                      .from_stride = x.layout.row_stride,
                      .to_stride = y.layout.row_stride},
            from + rotated, to + rotated);
}

/// Row of the table of positions for a local row of tokens.
std::int64_t position(const Launch& launch, const Layout& tokens, std::int64_t row) {
  return embedded_position(launch, launch.index * tokens.rows + row);
}

/// Other ungated activation functions run as plain loops.
bool is_vectorized(Function function) {
  return function == Function::kGelu || function == Function::kRelu;
}

/// Gate and value, or their gradients, as halves of one tensor or apart.
SwigluShape swiglu_shape(const LiveOperand& gate, const LiveOperand& value) {
  STEPCAST_CHECK(gate.layout.row_stride == value.layout.row_stride,
                 "gate and value have rows of different widths");
  return {.rows = gate.layout.rows, .cols = gate.layout.columns, .stride = gate.layout.row_stride};
}

void cpu_activation_forward(const Launch& launch) {
  if (!is_vectorized(launch.arguments.function)) return reference_activation_forward(launch);
  const LiveOperand &x = launch.operands[0], &y = launch.operands[1];
  with_element_type(launch.kernel.dtype, [&]<typename T>() {
    cpu::activation_forward<T>(activation_shape(launch, x.layout), elements<T>(x), elements<T>(y));
  });
}

void cpu_activation_backward(const Launch& launch) {
  if (!is_vectorized(launch.arguments.function)) return reference_activation_backward(launch);
  const LiveOperand &x = launch.operands[0], &dy = launch.operands[1];
  with_element_type(launch.kernel.dtype, [&]<typename T>() {
    const OverwrittenResult<T> dx(launch.operands[2]);
    cpu::activation_backward<T>(activation_shape(launch, x.layout), elements<T>(x), elements<T>(dy),
                                dx.data());
    dx.finish();
  });
}

void cpu_swiglu_forward(const Launch& launch) {
  if (launch.arguments.function != Function::kSilu) return reference_swiglu_forward(launch);
  const LiveOperand &gate = launch.operands[0], &value = launch.operands[1],
                    &y = launch.operands[2];
  with_element_type(launch.kernel.dtype, [&]<typename T>() {
    cpu::swiglu_forward<T>(swiglu_shape(gate, value), elements<T>(gate), elements<T>(value),
                           elements<T>(y));
  });
}

void cpu_swiglu_backward(const Launch& launch) {
  if (launch.arguments.function != Function::kSilu) return reference_swiglu_backward(launch);
  const LiveOperand &gate = launch.operands[0], &value = launch.operands[1],
                    &dy = launch.operands[2], &dgate = launch.operands[3],
                    &dvalue = launch.operands[4];
  STEPCAST_CHECK(!dgate.add && !dvalue.add && dgate.layout.row_stride == gate.layout.row_stride,
                 "gradients of a gated activation are added to, or lie otherwise than it");
  with_element_type(launch.kernel.dtype, [&]<typename T>() {
    cpu::swiglu_backward<T>(swiglu_shape(gate, value), elements<T>(gate), elements<T>(value),
                            elements<T>(dy), elements<T>(dgate), elements<T>(dvalue));
  });
}

/// Nothing is dropped: every element of the mask is 1.
void cpu_residual_forward(const Launch& launch) {
  const LiveOperand &x = launch.operands[0], &bias = launch.operands[1],
                    &residual = launch.operands[2], &positions = launch.operands[3],
                    &y = launch.operands[4], &mask = launch.operands[5];
  const std::int64_t rows = x.layout.rows, columns = x.layout.columns;
  with_element_type(launch.kernel.dtype, [&]<typename T>() {
    T* to = elements<T>(y);
    cpu::add_residual<T>(rows, columns, elements<T>(x), elements<T>(bias), elements<T>(residual),
                         to);
    if (mask) std::fill_n(mask.bytes(), mask.layout.elements(), std::uint8_t{1});
    for (std::int64_t row = 0; positions && row < rows; ++row, to += columns)
      cpu::add(columns, elements<T>(positions) + position(launch, x.layout, row) * columns, to, to);
  });
}

/// Nothing was dropped, so the mask need not be read.
void cpu_residual_backward(const Launch& launch) {
  const LiveOperand &dy = launch.operands[0], &dx = launch.operands[2],
                    &dresidual = launch.operands[3];
  copy_or_add(dy, dx);
  if (dresidual) copy_or_add(dy, dresidual);
  const AddedResult dpositions(launch.operands[4]);
  const std::int64_t columns = dy.layout.columns;
  with_element_type(launch.kernel.dtype, [&]<typename T>() {
    for (std::int64_t row = 0; dpositions.floats() && row < dy.layout.rows; ++row)
      cpu::accumulate(columns, elements<T>(dy) + row * columns,
                      dpositions.floats() + position(launch, dy.layout, row) * columns);
    dpositions.finish();
  });
}
void cpu_rotary_forward(const Launch& launch) {
  with_element_type(launch.kernel.dtype, [&]<typename T>() { rotary<T>(launch, false); });
}
void cpu_rotary_backward(const Launch& launch) {
  with_element_type(launch.kernel.dtype, [&]<typename T>() { rotary<T>(launch, true); });
}

/// Copies, or additions where a piece says so. Without a source the piece becomes zeros.
void cpu_copy(const Launch& launch) {
  if (launch.arguments.merges_attention) return merge_attention(launch);
  for (std::size_t i = 0; i + 1 < launch.operands.size(); i += 2) {
    const LiveOperand &x = launch.operands[i], &y = launch.operands[i + 1];
    for (std::int64_t matrix = 0; x && matrix < y.layout.matrices(); ++matrix)
      copy_or_add(matrix_of(x, matrix), matrix_of(y, matrix));
    if (!x) with_element_type(y.dtype, [&]<typename T>() { clear_unless_added_to<T>(y); });
  }
}

void cpu_blend(const Launch& launch) {
  const auto of_x = static_cast<float>(launch.arguments.scale),
             of_y = static_cast<float>(launch.arguments.other_scale);
  for (std::size_t i = 0; i + 2 < launch.operands.size(); i += 3) {
    const LiveOperand &x = launch.operands[i], &y = launch.operands[i + 1],
                      &z = launch.operands[i + 2];
    if (z)
      with_element_type(z.dtype, [&]<typename T>() {
        cpu::blend(z.layout.elements(), of_x, elements<T>(x), of_y, elements<T>(y), elements<T>(z));
      });
  }
}

/// In the order of KernelKind.
constexpr Launcher kTable[] = {
    cpu_gemm_forward,
    cpu_gemm_dgrad,
    cpu_gemm_wgrad,
    cpu_batched_gemm,
    cpu_batched_gemm,
    cpu_attention_forward,
    cpu_attention_backward,
    cpu_softmax_forward,
    cpu_softmax_backward,
    cpu_layer_norm_forward,
    cpu_layer_norm_backward,
    cpu_rms_norm_forward,
    cpu_rms_norm_backward,
    cpu_activation_forward,
    cpu_activation_backward,
    cpu_swiglu_forward,
    cpu_swiglu_backward,
    cpu_rotary_forward,
    cpu_rotary_backward,
    cpu_residual_forward,
    cpu_residual_backward,
    cpu_embedding_forward,
    cpu_embedding_backward,
    cpu_cross_entropy_forward,
    cpu_cross_entropy_backward,
    cpu_copy,
    cpu_copy,
    cpu_copy,
    cpu_adam,
    cpu_sgd,
    cpu_grad_norm,
    cpu_convolution_forward,
    cpu_convolution_dgrad,
    cpu_convolution_wgrad,
    cpu_batch_norm_forward,
    cpu_batch_norm_backward,
    cpu_max_pooling_forward,
    cpu_max_pooling_backward,
    cpu_average_pooling_forward,
    cpu_average_pooling_backward,
    cpu_top_k,
    cpu_add_sparse,
    cpu_quantize,
    cpu_dequantize,
    cpu_pack_signs,
    cpu_unpack_signs,
    cpu_lamb_direction,
    cpu_lamb_apply,
    cpu_frozen_adam,
    cpu_adam_8bit,
    cpu_factor_sums,
    cpu_factor_direction,
    cpu_momentum,
    cpu_normalize,
    cpu_clip_gradient,
    cpu_blend,
    cpu_orthogonalize,
    cpu_route_forward,
    cpu_route_backward,
    cpu_permute_forward,
    cpu_permute_backward,
    cpu_unpermute_forward,
    cpu_unpermute_backward,
    nullptr,  // scale_channels_forward
    nullptr,  // scale_channels_backward
    nullptr,  // squared_error_forward
    nullptr,  // squared_error_backward
    nullptr,  // ctc_forward
    nullptr,  // ctc_backward
    cpu_divergence_forward,
    cpu_divergence_backward,
    cpu_preference_loss,
    cpu_sparse_gemm_forward,
    cpu_sparse_gemm_dgrad,
    cpu_prune_sparse,
    nullptr,  // mask
    cpu_fake_quantize,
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
static_assert(std::size(kTable) == kNumKernelKinds);

}  // namespace

LauncherTable cpu_launchers() { return kTable; }

}  // namespace stepcast
