// Fused attention on a GPU. On Hopper and its successors the forward pass in 16 bits is cuDNN's
// where that has a kernel for it (library_attention.h); all else are our own flash kernels [Dao
// 2023, FlashAttention-2, algorithms 1 and 2]: kernels/cpu/attention.h says what they compute, and
// how heads lie. T is Bf16 or Fp16, on tensor cores (mma.m16n8k16) with fp32 sums, or float, on
// fp32 units. Probabilities and gradients of scores are rounded to T before they are multiplied.
// head_dim is a multiple of 8, at most 128, and q, k, v, out and gradients of 16-bit tensors lie at
// multiples of 16 bytes, token by token and head by head; anything else is computed by the fp32
// kernels, which take any head_dim up to 256, and values of another head size.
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

/// Overwrites out and log_sums (batch, heads, queries), dense: the logarithm of the sum of
/// e^(scale * score). A query that sees no key gets zeros and minus infinity. Throws
/// Error(kUnsupported) for a head_dim of more than 256.
template <typename T>
void attention_forward(const AttentionShape& shape, HeadsView<const T> q, HeadsView<const T> k,
                       HeadsView<const T> v, HeadsView<T> out, float* log_sums,
                       DeviceContext& context,
                       AttentionLibrary library = AttentionLibrary::kAllowed);

/// Overwrites dq, dk and dv, which may lie inside one buffer but not over q, k, v, out or dout. One
/// kernel goes through the keys of each query for dq, another through the queries of each key for
/// dk and dv: seven products instead of five, and no atomics, so results repeat to the bit. If
/// the KV heads are too few to fill the GPU, several blocks share their query heads, and a third
/// kernel sums their results in a fixed order.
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
