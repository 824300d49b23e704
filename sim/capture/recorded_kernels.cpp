#include "sim/capture/recorded_kernels.h"

#include <algorithm>
#include <array>
#include <span>

#include "sim/base/error.h"
#include "sim/base/plain_text.h"
#include "sim/compute/dims.h"

namespace stepcast {
namespace {

using Kernels = std::vector<Kernel>;

/// cuBLAS multiplies matrices with a shorter side by kernels that stream them once.
constexpr std::int64_t kThinSide = 16;
/// It splits a long sum over thread blocks until a GPU has about this many tiles of 128 x 128.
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

double real(std::int64_t count) { return static_cast<double>(count); }

Dtype arithmetic_dtype(const RecordedTensor& tensor, bool allows_tf32) {
  return tensor.dtype == Dtype::kFp32 && allows_tf32 ? Dtype::kTf32 : tensor.dtype;
}

KernelPass pass_of(const RecordedOperator& op) {
  if (op.phase == Phase::kOptimizer) return KernelPass::kUpdate;
  return op.phase == Phase::kBackward ? KernelPass::kBackward : KernelPass::kForward;
}

Kernel pass_over(double bytes, std::string_view report_class, const RecordedOperator& op) {
  return operator_kernel(
      {.report_class = report_class, .bytes = Bytes(checked_work(bytes)), .pass = pass_of(op)});
}

Kernels product(const RecordedOperator& op, KernelKind kind, Dtype dtype, ProductDims d) {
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

/// Autograd computes a weight's gradient from the transposed gradient of the output.
KernelKind gemm_kind(const RecordedOperator& op, bool is_transposed) {
  if (op.phase != Phase::kBackward) return KernelKind::kGemmForward;
  return is_transposed ? KernelKind::kGemmWgrad : KernelKind::kGemmDgrad;
}

/// `kFirst` is the position of the left matrix among the inputs.
template <std::size_t kFirst>
Kernels recorded_gemm(const RecordedOperator& op, const RankHeader& header) {
  const RecordedTensor &a = input_of(op, kFirst, 2, 2), &b = input_of(op, kFirst + 1, 2, 2);
  const std::int64_t packed = a.dtype == Dtype::kFp4 ? 2 : 1;
  return product(op, gemm_kind(op, a.layout == TensorLayout::kTransposed),
                 arithmetic_dtype(a, header.tf32_matmul),
                 {a.shape[0], b.shape[1], a.shape[1] * packed, 1});
}

template <std::size_t kFirst>
Kernels recorded_batched_gemm(const RecordedOperator& op, const RankHeader& header) {
  const RecordedTensor &a = input_of(op, kFirst, 3, 3), &b = input_of(op, kFirst + 1, 3, 3);
  return product(op,
                 op.phase == Phase::kBackward ? KernelKind::kBatchedGemmBackward
                                              : KernelKind::kBatchedGemmForward,
                 arithmetic_dtype(a, header.tf32_matmul),
                 {a.shape[1], b.shape[2], a.shape[2], a.shape[0]});
}

/// The experts get equal shares of the dimension that the offsets divide.
Kernels recorded_grouped_gemm(const RecordedOperator& op, const RankHeader& header) {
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

/// Returns the batch, heads, tokens and head size of an input of attention. Packed sequences count
/// as if all were as long as the longest, which an argument states for `side`, "q" or "k".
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

/// The queries are input `kFirst`. FlashAttention's own operators have the tokens before the heads.
template <KernelKind kKind, std::size_t kFirst, bool kHasHeadsFirst = true>
Kernels recorded_attention(const RecordedOperator& op, const RankHeader&) {
  const auto [batch, heads, queries, head_dim] = attention_shape(op, kFirst, kHasHeadsFirst, "q");
  const auto [values_batch, kv_heads, keys, value_dim] =
      attention_shape(op, kFirst + 2, kHasHeadsFirst, "k");
  if (checked_work(op.inputs[kFirst].elements() * real(keys)) == 0) return {};
  require(value_dim > 0 && value_dim <= 4 * head_dim && kv_heads > 0 && kv_heads <= heads);
  const bool is_causal = op.argument("is_causal", op.argument("causal", 0)) != 0 && queries <= keys;
  const std::int64_t left = op.argument("window_size_left", -1);
  const std::int64_t window = is_causal && left >= 0 && left < keys - 1 ? left + 1 : 0;
  return {{.kind = kKind,
           .dtype = op.inputs[kFirst].dtype,
           .causal = is_causal,
           .dims = {batch, heads, kv_heads, queries, keys, head_dim,
                    value_dim == head_dim ? 0 : value_dim, window}}};
}

/// Returns a two-dimensional convolution with the FLOPs and the results of one from `x` to `y`.
/// Depth counts as more images and a taller window, and dilation and padding are left out.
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

/// A convolution whose windows neither overlap nor leave gaps is a GEMM, and cuDNN runs it as one.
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

/// Returns the kernels of `passes`. A transposed convolution is the input gradient of a plain one.
Kernels convolutions(const RecordedOperator& op, const RankHeader& header,
                     const RecordedTensor& input, const RecordedTensor& weight,
                     const RecordedTensor& output, std::span<const KernelKind> passes) {
  using enum KernelKind;
  require(input.shape.size() == weight.shape.size() && output.shape.size() == weight.shape.size());
  if (input.elements() == 0 || weight.elements() == 0 || output.elements() == 0) return {};
  const bool is_transposed = op.argument("transposed", 0) != 0;
  const ConvolutionDims c = is_transposed ? equivalent_convolution(op, output, weight, input)
                                          : equivalent_convolution(op, input, weight, output);
  const Dtype dtype = arithmetic_dtype(weight, header.tf32_convolution);
  // Tensor cores read channels last, so cuDNN transposes other tensors before and after each pass.
  const bool is_reordered = dtype != Dtype::kFp32 && c.groups < c.in_channels &&
                            input.layout != TensorLayout::kChannelsLast &&
                            weight.layout != TensorLayout::kChannelsLast &&
                            output.layout != TensorLayout::kChannelsLast;
  Kernels kernels;
  for (KernelKind kind : passes) {
    if (is_transposed && kind != kConvolutionWgrad)
      kind = kind == kConvolutionForward ? kConvolutionDgrad : kConvolutionForward;
    kernels.push_back(convolution_kernel(op, kind, dtype, c));
    if (is_reordered)
      kernels.push_back(operator_kernel(
          {.report_class = "copy",
           .bytes = Bytes(checked_work(2 * (input.bytes + weight.bytes + output.bytes))),
           .pass = pass_of(op),
           .is_streaming = true}));
  }
  return kernels;
}

/// PyTorch adds the bias, and sums its gradient, with kernels of their own.
Kernels recorded_convolution(const RecordedOperator& op, const RankHeader& header) {
  require(!op.outputs.empty());
  constexpr KernelKind kForward[] = {KernelKind::kConvolutionForward};
  Kernels kernels = convolutions(op, header, input_of(op, 0, 3, 5), input_of(op, 1, 3, 5),
                                 op.outputs[0], kForward);
  if (op.inputs.size() > 2)
    kernels.push_back(pass_over(2 * op.outputs[0].bytes, "elementwise", op));
  return kernels;
}

Kernels recorded_convolution_backward(const RecordedOperator& op, const RankHeader& header) {
  std::vector<KernelKind> passes;
  if (op.argument("output_mask", 1, 0) != 0) passes.push_back(KernelKind::kConvolutionDgrad);
  if (op.argument("output_mask", 1, 1) != 0) passes.push_back(KernelKind::kConvolutionWgrad);
  const RecordedTensor& gradient = input_of(op, 0, 3, 5);
  Kernels kernels =
      convolutions(op, header, input_of(op, 1, 3, 5), input_of(op, 2, 3, 5), gradient, passes);
  if (op.argument("output_mask", 0, 2) != 0)
    kernels.push_back(pass_over(gradient.bytes, "elementwise", op));
  return kernels;
}

/// A copy takes its time on the PCIe link, for which the record has no rate. Most are small, so
/// this is the rate of pinned memory over PCIe 4.0.
Kernels recorded_host_copy(const RecordedOperator& op, const RankHeader&) {
  constexpr double kBytesPerNanosecond = 25;
  double bytes = 0;
  for (const RecordedTensor& tensor : op.outputs.empty() ? op.inputs : op.outputs)
    bytes += tensor.bytes;
  return {operator_kernel({.report_class = "copy",
                           .pass = pass_of(op),
                           .measured_ns = 1 + checked_work(bytes / kBytesPerNanosecond)})};
}

Kernel timed_kernel(OperatorWork work, const TimedOperator& timed, double share) {
  work.measured_ns = 1 + checked_work(1e9 * timed.time.value() * share);
  work.issue_ns = 1 + checked_work(1e9 * timed.cpu_time.value());
  return operator_kernel(work);
}

struct ShapedOperator {
  std::string_view names;
  Kernels (*kernels)(const RecordedOperator&, const RankHeader&);
};

constexpr KernelKind kFusedForward = KernelKind::kFlashAttentionForward;
constexpr KernelKind kFusedBackward = KernelKind::kFlashAttentionBackward;
constexpr ShapedOperator kShapedOperators[] = {
    {"aten.mm aten._scaled_mm aten._scaled_mm_v2", recorded_gemm<0>},
    {"aten.addmm aten.addmm_ aten._addmm_activation", recorded_gemm<1>},
    {"aten.bmm", recorded_batched_gemm<0>},
    {"aten.baddbmm aten.baddbmm_", recorded_batched_gemm<1>},
    {"aten._grouped_mm aten._scaled_grouped_mm", recorded_grouped_gemm},
    {"aten._scaled_dot_product_*_attention aten.*_attention_for_cpu inductor.flex_attention",
     recorded_attention<kFusedForward, 0>},
    {"aten._scaled_dot_product_*_attention_backward aten.*_attention_for_cpu_backward",
     recorded_attention<kFusedBackward, 1>},
    {"inductor.flex_attention_backward", recorded_attention<kFusedBackward, 0>},
    {"aten._flash_attention_forward flash_attn*_forward flash_attn*.fwd _flash_attn*.fwd",
     recorded_attention<kFusedForward, 0, false>},
    {"aten._flash_attention_backward flash_attn*_backward flash_attn*.bwd _flash_attn*.bwd",
     recorded_attention<kFusedBackward, 1, false>},
    {"aten.convolution aten._convolution", recorded_convolution},
    {"aten.convolution_backward", recorded_convolution_backward},
    {"host_to_device device_to_host", recorded_host_copy},
};

const ShapedOperator* find_shaped(std::string_view name) {
  const auto* const found = std::ranges::find_if(
      kShapedOperators, [&](const ShapedOperator& row) { return is_listed(name, row.names); });
  return found == std::end(kShapedOperators) ? nullptr : found;
}

}  // namespace

RecordedKernels::RecordedKernels(const RankRecord& rank, const TimedOperators& timed)
    : rank_(rank), timed_(timed), rules_(rank.memory.texts.size()) {}

std::vector<Kernel> RecordedKernels::of(const RecordedOperator& op) {
  Rule& rule = rules_[op.name];
  if (!rule.by_bytes) {
    const std::string& name = rank_.text(op.name);
    rule.by_bytes = &traffic_rule_of(name);
    if (const ShapedOperator* row = find_shaped(name)) rule.by_shape = row->kernels;
  }
  if (rule.by_shape) return rule.by_shape(op, rank_.header);
  std::optional<OperatorWork> work = traffic_of(op, *rule.by_bytes);
  if (!work) return {};
  work->pass = pass_of(op);
  if (op.phase == Phase::kOptimizer) {
    work->report_class = "optimizer";
    work->bytes = Bytes(checked_work(real(work->bytes.value()) * rank_.update_share));
  }
  return {operator_kernel(*work)};
}

std::vector<Kernel> RecordedKernels::as_timed(const RecordedOperator& op) {
  std::vector<Kernel> kernels = of(op);
  const auto timed = op.call == kNone ? timed_.end() : timed_.find(rank_.call_keys[op.call]);
  if (kernels.empty() || timed == timed_.end()) return kernels;
  const KernelInfo& first = info(kernels.front().kind);
  OperatorWork work{
      .report_class = first.report_class, .dtype = kernels.front().dtype, .pass = pass_of(op)};
  for (const Kernel& kernel : kernels)
    if (info(kernel.kind).family != KernelFamily::kMemoryBound)
      work.flops += checked_work(flops_of(kernel).value());
  return {
      timed_kernel(work, timed->second, op.phase == Phase::kOptimizer ? rank_.update_share : 1)};
}

std::optional<Kernel> RecordedKernels::as_timed(const RecordedTransfer& transfer) const {
  if (timed_.empty() || transfer.way != ChannelKind::kGroup) return {};
  const auto timed = timed_.find(std::string(name_of(transfer.kind)) + ":" +
                                 std::to_string(transfer.size.value()) + ":" +
                                 std::to_string(rank_.groups[transfer.group].ranks.size()));
  if (timed == timed_.end()) return {};
  return timed_kernel({}, timed->second, 1);
}

std::string_view attention_implementation_of(std::string_view name) {
  if (!find_shaped(name) || name.find("att") == std::string_view::npos) return "";
  if (name.find("cudnn") != std::string_view::npos) return "cuDNN";
  return is_listed(name, "flash_attn_3.* _flash_attn3*") ? "FA3" : "FA2";
}

bool has_uncounted_arithmetic(std::string_view name) {
  if (find_shaped(name) || name == "aten.linalg_vector_norm") return false;
  return !is_listed(name, "aten.* prims.* inductor.* fsdp.* stand_in.*") ||
         is_listed(name,
                   "aten.*mm aten.*_rnn aten.*_rnn_backward aten.*_attention_forward "
                   "aten.*_attention_backward aten.linalg_* aten._linalg_* aten._cdist_*");
}

}  // namespace stepcast
