// Selects the kernels for fused attention, and defines the helper kernels that they share.
#include <algorithm>
#include <cmath>
#include <string>
#include <type_traits>

#include "kernels/cuda/ops/attention.h"
#include "kernels/cuda/ops/attention_kernels.h"
#include "kernels/cuda/ops/libraries/library_attention.h"
#include "kernels/cuda/ops/primitives/each.h"
#include "kernels/cuda/ops/primitives/reduce.h"
#include "sim/base/error.h"

namespace stepcast::cuda {
namespace {

constexpr const char* kOwnTensorCoreKernel = "stepcast's tensor-core kernel";
constexpr const char* kOwnFp32Kernel = "stepcast's fp32 kernel";

/// Computes FlashAttention's deltas for the backward pass: the dot product of `out` and `dout` for
/// each query and head. Each warp computes one delta.
template <typename T>
__global__ void __launch_bounds__(kThreads)
    deltas_kernel(AttentionShape shape, HeadsView<const T> out, HeadsView<const T> dout,
                  float* deltas) {
  const std::int64_t row =
      static_cast<std::int64_t>(blockIdx.x) * (kThreads / kWarp) + threadIdx.x / kWarp;
  const std::int64_t rows = shape.batch * shape.heads * shape.queries;
  const int lane = static_cast<int>(threadIdx.x % kWarp);
  const std::int64_t at = row < rows ? row : 0;
  const std::int64_t query = at % shape.queries, head = at / shape.queries % shape.heads,
                     sequence = at / shape.queries / shape.heads;
  const std::int64_t of_out = sequence * out.sequence + query * out.token + head * out.head;
  const std::int64_t of_dout = sequence * dout.sequence + query * dout.token + head * dout.head;
  float sum = 0;
  for (std::int64_t i = lane; i < value_width(shape); i += kWarp)
    sum += to_float(out.data[of_out + i]) * to_float(dout.data[of_dout + i]);
  sum = over_warp(sum, Sum{});
  if (lane == 0 && row < rows) deltas[row] = sum;
}

/// Merges two partial attention outputs by their log-sum-exps, with one warp per query and head.
template <typename T>
__global__ void __launch_bounds__(kThreads)
    merge_kernel(AttentionShape shape, PartialAttention<const T> part, PartialAttention<T> sum) {
  const std::int64_t row =
      static_cast<std::int64_t>(blockIdx.x) * (kThreads / kWarp) + threadIdx.x / kWarp;
  if (row >= shape.batch * shape.heads * shape.queries) return;
  const std::int64_t query = row % shape.queries, matrix = row / shape.queries,
                     head = matrix % shape.heads, sequence = matrix / shape.heads;
  float* const log_sum = sum.log_sums + matrix * sum.log_stride + query;
  const float a = *log_sum, b = part.log_sums[matrix * part.log_stride + query];
  // All lanes must have read the running log-sum-exp before lane 0 replaces it.
  __syncwarp();
  const float most = fmaxf(a, b);
  if (most == -INFINITY) return;
  const float of_sum = expf(a - most), of_part = expf(b - most), total = of_sum + of_part;
  const T* const from =
      part.out.data + sequence * part.out.sequence + query * part.out.token + head * part.out.head;
  T* const to =
      sum.out.data + sequence * sum.out.sequence + query * sum.out.token + head * sum.out.head;
  for (std::int64_t i = threadIdx.x % kWarp; i < shape.head_dim; i += kWarp)
    to[i] = from_float<T>((of_sum * to_float(to[i]) + of_part * to_float(from[i])) / total);
  if (threadIdx.x % kWarp == 0) *log_sum = most + logf(total);
}

/// Returns the dimensions of a launch grid that has one warp per (sequence, head, query).
dim3 warp_per_query(const AttentionShape& shape) {
  const std::int64_t rows = shape.batch * shape.heads * shape.queries;
  return dim3(static_cast<unsigned>((rows + kThreads / kWarp - 1) / (kThreads / kWarp)));
}

template <typename T>
bool lies_well(const HeadsView<T>& view) {
  constexpr std::int64_t kPack = 16 / sizeof(T);
  return aligned(view.data) && view.sequence % kPack == 0 && view.token % kPack == 0 &&
         view.head % kPack == 0;
}

template <typename T, typename... Views>
bool for_tensor_cores(const AttentionShape& shape, const Views&... views) {
  return sizeof(T) == 2 && shape.head_dim % 8 == 0 && shape.head_dim <= 128 &&
         (shape.window == 0 || shape.causal) && shape.values() == shape.head_dim &&
         (lies_well(views) && ...);
}

void check(const AttentionShape& shape) {
  const std::int64_t widest = std::max(shape.head_dim, shape.values());
  if (widest > kWidestGpuHead)
    throw Error(ErrorKind::kUnsupported, "fused attention of head_dim " + std::to_string(widest) +
                                             " on a GPU; the maximum is " +
                                             std::to_string(kWidestGpuHead));
}

/// Splits the batch into chunks that fit the device's limit on gridDim.z, because the attention
/// kernels use blockIdx.z as the sequence index. Calls `run` for each chunk with three arguments:
/// the chunk's shape, the index of its first sequence, and its offset in the log-sum-exp array.
template <typename Run>
void for_parts_of_batch(const AttentionShape& shape, const DeviceFacts& device, Run run) {
  AttentionShape part = shape;
  for (std::int64_t first = 0; first < shape.batch; first += part.batch) {
    part.batch = std::min(device.most_blocks_in_z, shape.batch - first);
    run(part, first, first * shape.heads * shape.queries);
  }
}

template <typename T>
HeadsView<T> from_sequence(HeadsView<T> view, std::int64_t first) {
  view.data += first * view.sequence;
  return view;
}

}  // namespace

template <typename T>
void attention_forward(const AttentionShape& shape, HeadsView<const T> q, HeadsView<const T> k,
                       HeadsView<const T> v, HeadsView<T> out, float* log_sums,
                       DeviceContext& context, AttentionLibrary library) {
  check(shape);
  if (shape.batch > context.facts().most_blocks_in_z)
    return for_parts_of_batch(
        shape, context.facts(),
        [&](const AttentionShape& part, std::int64_t first, std::int64_t row) {
          attention_forward(part, from_sequence(q, first), from_sequence(k, first),
                            from_sequence(v, first), from_sequence(out, first), log_sums + row,
                            context, library);
        });
  const AttentionOperands<T> operands{.q = q, .k = k, .v = v, .result = out, .log_sums = log_sums};
  if constexpr (sizeof(T) == 2)
    if (for_tensor_cores<T>(shape, q, k, v, out)) {
      const bool by_library = library == AttentionLibrary::kAllowed && shape.window == 0 &&
                              context.library<LibraryAttention>().forward(shape, operands);
      if (!by_library) attention_forward_mma(shape, operands, context.stream());
      context.set_implementation(by_library ? "cuDNN" : kOwnTensorCoreKernel);
      return;
    }
  context.set_implementation(kOwnFp32Kernel);
  attention_forward_fp32(shape, operands, context);
}

template <typename T>
void attention_backward(const AttentionShape& shape, HeadsView<const T> q, HeadsView<const T> k,
                        HeadsView<const T> v, HeadsView<const T> out, const float* log_sums,
                        HeadsView<const T> dout, HeadsView<T> dq, HeadsView<T> dk, HeadsView<T> dv,
                        DeviceContext& context) {
  check(shape);
  if (shape.batch > context.facts().most_blocks_in_z)
    return for_parts_of_batch(
        shape, context.facts(),
        [&](const AttentionShape& part, std::int64_t first, std::int64_t row) {
          attention_backward(part, from_sequence(q, first), from_sequence(k, first),
                             from_sequence(v, first), from_sequence(out, first), log_sums + row,
                             from_sequence(dout, first), from_sequence(dq, first),
                             from_sequence(dk, first), from_sequence(dv, first), context);
        });
  const std::int64_t rows = shape.batch * shape.heads * shape.queries;
  const bool on_tensor_cores = for_tensor_cores<T>(shape, q, k, v, dout, dq, dk, dv);
  // Round up to 16 bytes, so that the workspace stored after the deltas is aligned.
  const std::int64_t delta_floats = (rows + 3) / 4 * 4;
  const std::int64_t workspace_floats =
      on_tensor_cores ? attention_backward_mma_workspace(shape, context.facts()) / 2 : 0;
  float* const deltas = context.scratch_floats(delta_floats + workspace_floats);
  launch(deltas_kernel<T>, warp_per_query(shape), dim3(kThreads), 0, context.stream(), shape, out,
         dout, deltas);
  const AttentionOperands<T> operands{.q = q,
                                      .k = k,
                                      .v = v,
                                      .out = out,
                                      .dout = dout,
                                      .dq = dq,
                                      .dk = dk,
                                      .dv = dv,
                                      .log_sums = const_cast<float*>(log_sums),
                                      .deltas = deltas};
  if constexpr (sizeof(T) == 2)
    if (on_tensor_cores) {
      context.set_implementation(kOwnTensorCoreKernel);
      return attention_backward_mma(shape, operands, reinterpret_cast<T*>(deltas + delta_floats),
                                    context);
    }
  context.set_implementation(kOwnFp32Kernel);
  attention_backward_fp32(shape, operands, context);
}

template <typename T>
void merge_attention(const AttentionShape& shape, const PartialAttention<const T>& part,
                     const PartialAttention<T>& sum, DeviceContext& context) {
  launch(merge_kernel<T>, warp_per_query(shape), dim3(kThreads), 0, context.stream(), shape, part,
         sum);
}

#define STEPCAST_OF(T)                                                                            \
  template void attention_forward(const AttentionShape&, HeadsView<const T>, HeadsView<const T>,  \
                                  HeadsView<const T>, HeadsView<T>, float*, DeviceContext&,       \
                                  AttentionLibrary);                                              \
  template void merge_attention(const AttentionShape&, const PartialAttention<const T>&,          \
                                const PartialAttention<T>&, DeviceContext&);                      \
  template void attention_backward(const AttentionShape&, HeadsView<const T>, HeadsView<const T>, \
                                   HeadsView<const T>, HeadsView<const T>, const float*,          \
                                   HeadsView<const T>, HeadsView<T>, HeadsView<T>, HeadsView<T>,  \
                                   DeviceContext&);
STEPCAST_OF(float)
STEPCAST_OF(Bf16)
STEPCAST_OF(Fp16)

}  // namespace stepcast::cuda
