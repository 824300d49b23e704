#include "sim/capture/shaped_operators.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <span>

#include "sim/base/error.h"
#include "sim/base/plain_text.h"
#include "sim/capture/operator_traffic.h"

namespace stepcast {
namespace {

using Kernels = std::vector<Kernel>;

/// If a GEMM dimension is below this size, cuBLAS uses memory-bound kernels that read the matrices
/// once.
constexpr std::int64_t kThinSide = 16;
/// If a GEMM has few output tiles of 128 x 128 and a long reduction dimension, cuBLAS splits that
/// dimension (split-K) until there are about kTilesToFill thread blocks.
constexpr std::int64_t kTilesToFill = 128, kTileSide = 128, kShortestSplit = 1024;

void require(bool holds) {
  if (!holds) throw Error(ErrorKind::kInput, "has tensors of the wrong number or shape");
}

/// Returns input `index`, which must have from `least` to `most` dimensions.
const RecordedTensor& input_of(const RecordedOperator& op, std::size_t index, std::size_t least,
                               std::size_t most) {
  require(index < op.inputs.size());
  const RecordedTensor& tensor = op.inputs[index];
  require(tensor.shape.size() >= least && tensor.shape.size() <= most);
  return tensor;
}

Dtype arithmetic_dtype(const RecordedTensor& tensor, bool allows_tf32) {
  return tensor.dtype == Dtype::kFp32 && allows_tf32 ? Dtype::kTf32 : tensor.dtype;
}

Kernels product(const RecordedOperator& op, KernelKind kind, Dtype dtype, ProductDims d) {
  if (dtype == Dtype::kFp4) d.k *= 2;  // PyTorch packs two values into each element.
  const double flops = 2 * real(d.m) * real(d.n) * real(d.k) * real(d.batch);
  if (checked_work(flops) == 0) return {};
  if (std::min({d.m, d.n, d.k}) < kThinSide) {
    const std::int64_t elements = (d.m * d.k + d.k * d.n + d.m * d.n) * d.batch;
    return {operator_kernel({.report_class = "gemm",
                             .dtype = dtype,
                             .flops = checked_work(flops),
                             .bytes = Bytes(elements * size_of(dtype)),
                             .pass = pass_of(op)})};
  }
  const std::int64_t tiles = ((d.m - 1) / kTileSide + 1) * ((d.n - 1) / kTileSide + 1);
  while (2 * tiles * d.batch <= kTilesToFill && d.k % 16 == 0 && d.k >= 2 * kShortestSplit) {
    d.k /= 2;
    d.batch *= 2;
  }
  return {{.kind = kind, .dtype = dtype, .dims = {d.m, d.n, d.k, d.batch > 1 ? d.batch : 0}}};
}

/// Classifies a GEMM as forward, input gradient or weight gradient. A backward GEMM counts as a
/// weight gradient if its left operand is transposed, because autograd computes dW = transpose(dY)
/// * X.
KernelKind gemm_kind(const RecordedOperator& op, bool is_transposed) {
  if (op.phase != Phase::kBackward) return KernelKind::kGemmForward;
  return is_transposed ? KernelKind::kGemmWgrad : KernelKind::kGemmDgrad;
}

/// Returns the kernels of a GEMM. Devices state no INT8 throughput, so it is assumed to be fp16's.
template <bool kIsInt8 = false>
Kernels recorded_gemm(const RecordedOperator& op, const RankHeader& header, std::size_t first) {
  const RecordedTensor &a = input_of(op, first, 2, 2), &b = input_of(op, first + 1, 2, 2);
  return product(op, gemm_kind(op, a.layout == TensorLayout::kTransposed),
                 kIsInt8 ? Dtype::kFp16 : arithmetic_dtype(a, header.tf32_matmul),
                 {a.shape[0], b.shape[1], a.shape[1], 1});
}

/// Returns the kernels of a batched GEMM. A batch size of 1 is taken to be a linear layer written
/// with einsum, so it is classified as a plain GEMM and not as attention.
Kernels recorded_batched_gemm(const RecordedOperator& op, const RankHeader& header,
                              std::size_t first) {
  const RecordedTensor &a = input_of(op, first, 3, 3), &b = input_of(op, first + 1, 3, 3);
  const KernelKind batched = op.phase == Phase::kBackward ? KernelKind::kBatchedGemmBackward
                                                          : KernelKind::kBatchedGemmForward;
  return product(
      op, a.shape[0] == 1 ? gemm_kind(op, a.layout == TensorLayout::kTransposed) : batched,
      arithmetic_dtype(a, header.tf32_matmul), {a.shape[1], b.shape[2], a.shape[2], a.shape[0]});
}

/// Returns the kernels of a grouped GEMM. A capture does not record the values of the group
/// offsets, so all experts are assumed to get the same number of tokens.
Kernels recorded_grouped_gemm(const RecordedOperator& op, const RankHeader& header, std::size_t) {
  const RecordedTensor &a = input_of(op, 0, 2, 3), &b = input_of(op, 1, 2, 3);
  require(!op.outputs.empty() && op.outputs[0].shape.size() >= 2);
  const bool a_has_groups = a.shape.size() == 3, b_has_groups = b.shape.size() == 3;
  const RecordedTensor& grouped = a_has_groups ? a : b_has_groups ? b : op.outputs[0];
  ProductDims d{a.shape.rbegin()[1], b.shape.back(), a.shape.back(), grouped.shape[0]};
  if (d.batch == 0) return {};
  if (!a_has_groups || !b_has_groups) {
    std::int64_t& divided = a_has_groups ? d.n : b_has_groups ? d.m : d.k;
    divided = (divided + d.batch - 1) / d.batch;
  }
  return product(op, gemm_kind(op, !a_has_groups && !b_has_groups),
                 arithmetic_dtype(a, header.tf32_matmul), d);
}

/// Returns {batch, heads, tokens, head size} for input `index` of an attention operator. Packed
/// variable-length sequences are treated as if each had about the length in the argument max_<side>
/// or max_seqlen_<side>, where `side` is "q" or "k".
std::array<std::int64_t, 4> attention_shape(const RecordedOperator& op, std::size_t index,
                                            bool has_heads_first, const std::string& side) {
  const auto& shape = input_of(op, index, has_heads_first ? 4 : 3, 4).shape;
  if (has_heads_first) return {shape[0], shape[1], shape[2], shape[3]};
  if (shape.size() == 4) return {shape[0], shape[2], shape[1], shape[3]};
  const std::int64_t stated =
      op.argument("max_" + side, op.argument("max_seqlen_" + side, shape[0]));
  const std::int64_t tokens = std::max<std::int64_t>(std::min(stated, shape[0]), 1);
  return {(shape[0] + tokens / 2) / tokens, shape[1], tokens, shape[2]};
}

/// Returns the keys that a query sees through a sliding window, or 0 if there is none. Without a
/// causal mask it is the mean, since each side of the window hides a triangle of the scores.
std::int64_t attention_window(const RecordedOperator& op, std::int64_t keys, bool is_causal) {
  const std::int64_t left = op.argument("window_size_left", -1);
  if (is_causal) return left >= 0 && left < keys - 1 ? left + 1 : 0;
  double hidden = 0;
  for (const std::int64_t side : {left, op.argument("window_size_right", -1)})
    if (side >= 0 && side < keys) hidden += real(keys - side) * real(keys - side - 1) / 2;
  return hidden > 0 ? keys - checked_work(hidden / real(keys)) : 0;
}

/// Returns the kernel of a fused attention. `kHasHeadsFirst` is false for FlashAttention's own
/// operators, whose tensors have the token dimension before the heads. `kIsTopLeft` is true if a
/// causal diagonal starts at the first key, instead of ending at the last.
template <KernelKind kKind, bool kHasHeadsFirst = true, bool kIsTopLeft = false>
Kernels recorded_attention(const RecordedOperator& op, const RankHeader&, std::size_t first) {
  auto [batch, heads, queries, head_dim] = attention_shape(op, first, kHasHeadsFirst, "q");
  auto [values_batch, kv_heads, keys, value_dim] =
      attention_shape(op, first + 2, kHasHeadsFirst, "k");
  if (checked_work(op.inputs[first].elements() * real(keys)) == 0) return {};
  require(value_dim > 0 && kv_heads > 0 && kv_heads <= heads);
  checked_work(real(batch * heads * queries) * real(keys) * real(value_dim));
  if (const auto& shape = op.inputs[first].shape; shape.size() == 3) {
    // The number of packed sequences was rounded, so scale their lengths to keep the scores.
    const double scale = std::sqrt(real(shape[0]) / real(batch * queries));
    queries = std::llround(real(queries) * scale);
    keys = std::llround(real(keys) * scale);
  }
  const std::int64_t mask = op.argument("causal", op.argument("custom_mask_type", 0));
  const bool is_causal = op.argument("is_causal", mask) != 0 && queries <= keys;
  // A diagonal from the top left hides the later keys from every query.
  if (is_causal && (kIsTopLeft || op.argument("custom_mask_type", 0) == 1)) keys = queries;
  return {{.kind = kKind,
           .dtype = op.inputs[first].dtype,
           .causal = is_causal,
           .dims = {batch, heads, kv_heads, queries, keys, head_dim,
                    value_dim == head_dim ? 0 : value_dim, attention_window(op, keys, is_causal)}}};
}

/// Returns a 2-D convolution with the same FLOPs and output size as the recorded convolution from
/// `x` to `y`. The depth of a 3-D convolution is folded into the batch size and the filter height.
/// Dilation is ignored. The recorded padding is kept only for a 2-D convolution, and only if it
/// gives the recorded output size.
ConvolutionDims equivalent_convolution(const RecordedOperator& op, const RecordedTensor& x,
                                       const RecordedTensor& weight, const RecordedTensor& y) {
  const std::size_t axes = weight.shape.size() - 2;
  const auto window = std::span(weight.shape).subspan(2), results = std::span(y.shape).subspan(2);
  ConvolutionDims c{
      .images = y.shape[0] * (axes == 3 ? results[0] : 1),
      .in_channels = x.shape[1],
      .out_channels = y.shape[1],
      .window_height = (axes > 1 ? window[axes - 2] : 1) * (axes == 3 ? window[0] : 1),
      .window_width = window.back(),
      .stride = std::min(op.argument("stride", 1, axes > 1 ? axes - 2 : 0),
                         op.argument("stride", 1, axes - 1)),
      .groups = op.argument("groups", 1)};
  require(c.stride >= 1 && c.stride <= 1 << 20 && c.groups >= 1 && c.in_channels % c.groups == 0 &&
          c.in_channels / c.groups == weight.shape[1] && c.out_channels == weight.shape[0]);
  checked_work(y.elements() * weight.elements() / real(c.out_channels) * real(c.stride * c.stride));
  c.height = ((axes > 1 ? results[axes - 2] : 1) - 1) * c.stride + c.window_height;
  c.width = (results.back() - 1) * c.stride + c.window_width;
  const std::int64_t padding = op.argument("padding", 0);
  if (axes != 2 || padding < 0 || padding > c.window_height) return c;
  ConvolutionDims exact = c;
  exact.height = x.shape[2];
  exact.width = x.shape[3];
  exact.padding = padding;
  return exact.out_height() == results[0] && exact.out_width() == results[1] ? exact : c;
}

/// Returns the kernels of a convolution. PyTorch adds the bias, and sums its gradient, with
/// separate kernels.
Kernels recorded_convolution(const RecordedOperator& op, const RankHeader& header,
                             std::size_t first) {
  const RecordedConvolution convolution = convolution_of(op, header, first);
  Kernels kernels;
  for (const KernelKind kind : convolution.passes)
    kernels.push_back(convolution_kernel(op, kind, convolution.dtype, convolution.dims));
  if (convolution.has_bias)
    kernels.push_back(operator_kernel(
        {.report_class = "elementwise",
         .bytes = Bytes(checked_work((first == 0 ? 2 : 1) * convolution.output.bytes)),
         .pass = pass_of(op)}));
  return kernels;
}

using Form = ShapedOperator::Form;
constexpr KernelKind kFusedForward = KernelKind::kFlashAttentionForward;
constexpr KernelKind kFusedBackward = KernelKind::kFlashAttentionBackward;
constexpr ShapedOperator kShapedOperators[] = {
    {"aten.mm aten._scaled_mm aten._scaled_mm_v2", Form::kGemm, 0, recorded_gemm<>},
    {"aten._int_mm", Form::kGemm, 0, recorded_gemm<true>},
    {"aten.addmm aten.addmm_ aten._addmm_activation", Form::kGemm, 1, recorded_gemm<>},
    {"aten.bmm", Form::kGemm, 0, recorded_batched_gemm},
    {"aten.baddbmm aten.baddbmm_", Form::kGemm, 1, recorded_batched_gemm},
    {"aten._grouped_mm aten._scaled_grouped_mm*", Form::kGroupedGemm, 0, recorded_grouped_gemm},
    {"aten._scaled_dot_product_flash_attention inductor.flex_attention", Form::kAttention, 0,
     recorded_attention<kFusedForward>},
    {"aten._scaled_dot_product_flash_attention_backward", Form::kAttention, 1,
     recorded_attention<kFusedBackward>},
    {"aten._scaled_dot_product_*_attention aten.*_attention_for_cpu", Form::kAttention, 0,
     recorded_attention<kFusedForward, true, true>},
    {"aten._scaled_dot_product_*_attention_backward aten.*_attention_for_cpu_backward",
     Form::kAttention, 1, recorded_attention<kFusedBackward, true, true>},
    {"inductor.flex_attention_backward", Form::kAttention, 0, recorded_attention<kFusedBackward>},
    {"aten._flash_attention_forward aten._efficient_attention_forward flash_attn*_forward "
     "flash_attn*.fwd _flash_attn*.fwd",
     Form::kAttention, 0, recorded_attention<kFusedForward, false>},
    {"aten._flash_attention_backward aten._efficient_attention_backward flash_attn*_backward "
     "flash_attn*.bwd _flash_attn*.bwd",
     Form::kAttention, 1, recorded_attention<kFusedBackward, false>},
    {"aten.convolution aten._convolution", Form::kConvolution, 0, recorded_convolution},
    {"aten.convolution_backward", Form::kConvolution, 1, recorded_convolution},
};

}  // namespace

const ShapedOperator* find_shaped(std::string_view name) {
  const auto* const found = std::ranges::find_if(
      kShapedOperators, [&](const ShapedOperator& row) { return is_listed(name, row.names); });
  return found == std::end(kShapedOperators) ? nullptr : found;
}

bool has_attention_mask(const RecordedOperator& op, std::size_t first) {
  if (op.inputs.size() <= first + 3 || op.inputs[first + 1].shape.size() != 4) return false;
  const std::int64_t keys = op.inputs[first + 1].shape[2];
  const auto looks_like_mask = [&](const RecordedTensor& input) {
    return input.shape.size() == 4 && input.shape[3] == keys;
  };
  // The backward pass also takes the output, which has the shape of its gradient, input 0.
  return std::ranges::count_if(std::span(op.inputs).subspan(first + 3), looks_like_mask) >
         std::ranges::count_if(std::span(op.inputs).first(first), looks_like_mask);
}

RecordedConvolution convolution_of(const RecordedOperator& op, const RankHeader& header,
                                   std::size_t first) {
  using enum KernelKind;
  const bool is_forward = first == 0;
  require(!is_forward || !op.outputs.empty());
  const RecordedTensor &input = input_of(op, first, 3, 5), &weight = input_of(op, first + 1, 3, 5);
  const RecordedTensor& output = is_forward ? op.outputs[0] : op.inputs[0];
  require(input.shape.size() == weight.shape.size() && output.shape.size() == weight.shape.size());
  RecordedConvolution c{input, weight, output, arithmetic_dtype(weight, header.tf32_convolution)};
  if (input.elements() == 0 || weight.elements() == 0 || output.elements() == 0) return c;
  const bool is_transposed = op.argument("transposed", 0) != 0;
  c.dims = is_transposed ? equivalent_convolution(op, output, weight, input)
                         : equivalent_convolution(op, input, weight, output);
  if (is_forward || op.argument("output_mask", 1, 0) != 0)
    c.passes.push_back(is_forward == is_transposed ? kConvolutionDgrad : kConvolutionForward);
  if (!is_forward && op.argument("output_mask", 1, 1) != 0) c.passes.push_back(kConvolutionWgrad);
  c.has_bias = is_forward ? op.inputs.size() > 2 : op.argument("output_mask", 0, 2) != 0;
  return c;
}

Kernel convolution_kernel(const RecordedOperator& op, KernelKind kind, Dtype dtype,
                          const ConvolutionDims& c) {
  if (c.groups > 1 || c.padding > 0 || c.window_height != c.stride || c.window_width != c.stride)
    return {.kind = kind, .dtype = dtype, .dims = to_dims(c)};
  const std::int64_t rows = c.results() / c.out_channels, inputs = c.weights() / c.out_channels;
  if (kind == KernelKind::kConvolutionWgrad)
    return product(op, KernelKind::kGemmWgrad, dtype, {c.out_channels, inputs, rows, 1}).front();
  const bool is_forward = kind == KernelKind::kConvolutionForward;
  return product(
             op, gemm_kind(op, false), dtype,
             {rows, is_forward ? c.out_channels : inputs, is_forward ? inputs : c.out_channels, 1})
      .front();
}

}  // namespace stepcast
