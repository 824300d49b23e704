// Fused attention on a GPU. On Hopper and later GPUs, the 16-bit forward pass uses cuDNN if cuDNN
// supports the shape (library_attention.h). All other cases use stepcast's kernels [Dao 2023,
// FlashAttention-2, algorithms 1 and 2]. kernels/cpu/attention.h defines the results and the
// layout.
//
// If T is Bf16 or Fp16, the kernels use tensor cores (mma.m16n8k16) with fp32 accumulation, and
// round the probabilities and score gradients to T before each matmul. If T is float, they use fp32
// arithmetic. The tensor core kernels need a head_dim that is a multiple of 8 and at most 128, and
// 16-byte alignment of every token and head in q, k, v, out and their gradients. Other inputs fall
// back to the fp32 kernels, which accept any head_dim up to 256, and allow v to have a different
// head size than q and k.
//
// cuDNN is preferred from Hopper on because mma.sync, which stepcast's kernels use, reaches only
// about 60% of the throughput of the warpgroup instructions there. cuDNN's backward pass is not
// used because it is nondeterministic on those GPUs.
#pragma once

#include "kernels/cuda/ops/device_context.h"
#include "kernels/shapes/attention.h"

namespace stepcast::cuda {

/// Whether the forward pass may use cuDNN.
enum class AttentionLibrary : std::uint8_t { kAllowed, kAvoided };

/// Overwrites `out` with the attention output, and the contiguous array log_sums (batch, heads,
/// queries) with the log-sum-exp of the scaled scores. If all keys are masked for a query, its
/// output is zero and its log-sum-exp is minus infinity. Throws Error(kUnsupported) if head_dim
/// exceeds 256.
template <typename T>
void attention_forward(const AttentionShape& shape, HeadsView<const T> q, HeadsView<const T> k,
                       HeadsView<const T> v, HeadsView<T> out, float* log_sums,
                       DeviceContext& context,
                       AttentionLibrary library = AttentionLibrary::kAllowed);

/// Computes the gradients of attention. Overwrites dq, dk and dv, which may be views of one buffer
/// but must not overlap q, k, v, out or dout.
///
/// One kernel computes dq by looping over the keys of each query, and a second computes dk and dv
/// by looping over the queries of each key. This takes seven matmuls instead of the usual five, but
/// needs no atomics, so results are bitwise reproducible. If there are too few KV heads to occupy
/// the GPU, the query heads of each KV head are divided among several thread blocks, and a third
/// kernel sums the blocks' results in a fixed order.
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

/// Merges the partial attention output `part` into the running result `sum`, for ring attention.
/// Each of the two outputs is weighted by its share of the combined softmax denominator. If all
/// keys are masked for a query in both, its output stays zero.
template <typename T>
void merge_attention(const AttentionShape& shape, const PartialAttention<const T>& part,
                     const PartialAttention<T>& sum, DeviceContext& context);

}  // namespace stepcast::cuda
