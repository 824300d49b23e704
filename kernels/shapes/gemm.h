// The shape of a CPU or GPU GEMM: c = alpha * op(a) op(b) + beta * c, all row-major, with fp32
// accumulation. One struct describes both single and batched GEMMs.
//
// The three GEMMs of a linear layer y(T, N) = x(T, K) w(K, N):
//   forward  {.m = T, .n = N, .k = K}                                       gemm(g, x, w, y)
//   dgrad    {.m = T, .n = K, .k = N, .transpose_b = true}                  gemm(g, dy, w, dx)
//   wgrad    {.m = K, .n = N, .k = T, .transpose_a = true, .beta = 1}       gemm(g, x, dy, dw)
// beta = 1 accumulates; beta = 0 overwrites the old contents, including NaN.
#pragma once

#include <cstdint>

#include "kernels/shapes/activation.h"

namespace stepcast {

/// The strides of one operand of a batched GEMM. The batch has two indices, and matrix (o, i)
/// starts at element offset o * outer + (i / share) * inner. In attention, o is the sequence and i
/// is the head in a token-major buffer, and share > 1 lets a group of query heads read the same key
/// head. If the output has share > 1, all GEMMs of a group accumulate into one matrix, which
/// requires beta = 1.
struct BatchStride {
  std::int64_t outer = 0;
  std::int64_t inner = 0;
  std::int64_t share = 1;
};

struct Gemm {
  std::int64_t m = 0;
  std::int64_t n = 0;
  std::int64_t k = 0;
  bool transpose_a = false;  ///< a is stored as (k, m)
  bool transpose_b = false;  ///< b is stored as (n, k)
  std::int64_t lda = 0;      ///< row stride of a as stored, in elements; 0: contiguous rows
  std::int64_t ldb = 0;
  std::int64_t ldc = 0;
  float alpha = 1;
  float beta = 0;
  std::int64_t outer = 1;  ///< the batch has outer * inner GEMMs
  std::int64_t inner = 1;
  BatchStride a{};
  BatchStride b{};
  BatchStride c{};

  std::int64_t row_a() const { return lda ? lda : transpose_a ? m : k; }
  std::int64_t row_b() const { return ldb ? ldb : transpose_b ? k : n; }
  std::int64_t row_c() const { return ldc ? ldc : n; }
};

}  // namespace stepcast
