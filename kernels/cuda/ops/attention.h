// Fused attention on a GPU. On Hopper and later GPUs, the 16-bit forward pass uses cuDNN if it
// supports the shape (library_attention.h). All other cases use stepcast's kernels [Dao 2023,
// FlashAttention-2, algorithms 1 and 2]. kernels/cpu/attention.h defines the results and the
// layout.
//
// T is Bf16 or Fp16, on tensor cores (mma.m16n8k16) with fp32 accumulation, or float, on fp32
// units. Probabilities and gradients of scores are rounded to T before they are multiplied. The
// tensor core kernels need a head_dim that is a multiple of 8 and at most 128, and 16-byte
// alignment of every token and head in q, k, v, out and their gradients. Other inputs fall back to
// the fp32 kernels, which accept any head_dim up to 256, and values of another head size.
//
// cuDNN is preferred from Hopper on because mma.sync reaches only about 60% of the throughput of
// the warpgroup instructions there. cuDNN's backward pass is nondeterministic on those GPUs and is
// not used.
#pragma once

#include "kernels/cuda/ops/device_context.h"
#include "kernels/shapes/attention.h"

namespace stepcast::cuda {

/// Whether the forward pass may use cuDNN.
enum class AttentionLibrary : std::uint8_t { kAllowed, kAvoided };

/// Overwrites `out` with the attention output, and the dense log_sums (batch, heads, queries) with
/// the log-sum-exp of the scaled scores. A query that sees no key gets zeros and minus infinity.
/// Throws Error(kUnsupported) for a head_dim of more than 256.
template <typename T>
void attention_forward(const AttentionShape& shape, HeadsView<const T> q, HeadsView<const T> k,
                       HeadsView<const T> v, HeadsView<T> out, float* log_sums,
                       DeviceContext& context,
                       AttentionLibrary library = AttentionLibrary::kAllowed);

/// Overwrites dq, dk and dv, which may share one buffer but must not overlap q, k, v, out or dout.
/// One kernel goes through the keys of each query for dq, another through the queries of each key
/// for dk and dv. This takes seven matmuls instead of five, but no atomics, so results are bitwise
/// reproducible. If the KV heads are too few to fill the GPU, several blocks share their query
/// heads, and a third kernel sums their results in a fixed order.
template <typename T>
void attention_backward(const AttentionShape& shape, HeadsView<const T> q, HeadsView<const T> k,
                        HeadsView<const T> v, HeadsView<const T> out, const float* log_sums,
                        HeadsView<const T> dout, HeadsView<T> dq, HeadsView<T> dk, HeadsView<T> dv,
                        DeviceContext& context);

/// The attention output for a subset of the keys, and its log-sum-exps: a matrix (batch * heads,
/// queries) whose rows are `log_stride` apart.
template <typename T>
struct PartialAttention {
  HeadsView<T> out;
  float* log_sums = nullptr;
  std::int64_t log_stride = 0;
};

/// Merges `part` into `sum` in place, weighting each by its share of the softmax, as ring attention
/// requires. A query that sees no key in either keeps its zeros.
template <typename T>
void merge_attention(const AttentionShape& shape, const PartialAttention<const T>& part,
                     const PartialAttention<T>& sum, DeviceContext& context);

}  // namespace stepcast::cuda
