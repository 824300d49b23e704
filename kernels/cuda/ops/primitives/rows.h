// Kernels of a block per row: how many threads it has, and its packs.
#pragma once

#include "kernels/cuda/ops/primitives/pack.h"
#include "kernels/cuda/ops/primitives/reduce.h"

namespace stepcast::cuda {

inline constexpr int kMostRowThreads = 512;

/// Whole warps, one pack per thread where a row is short.
inline dim3 row_threads(std::int64_t cols, int width) {
  const std::int64_t packs = (cols + width - 1) / width;
  const std::int64_t whole = (packs + kWarp - 1) / kWarp * kWarp;
  return dim3(static_cast<unsigned>(whole < kWarp             ? kWarp
                                    : whole < kMostRowThreads ? whole
                                                              : kMostRowThreads));
}

/// visit(col) for the packs of a row that are this thread's. All but the first visit to memory of a
/// row find it in the first cache: the rows of the blocks on a multiprocessor fit there.
template <int N, typename Visit>
__device__ __forceinline__ void for_packs(std::int64_t cols, Visit visit) {
  for (std::int64_t col = static_cast<std::int64_t>(threadIdx.x) * N; col < cols;
       col += static_cast<std::int64_t>(blockDim.x) * N)
    visit(col);
}

/// Elements of a pack at column col from `end` on become `hidden`. Of all packs but one in a row,
/// nothing is asked by element.
template <int N, typename Column>
__device__ __forceinline__ void hide_from(Column end, Column col, float hidden,
                                          float (&values)[N]) {
  if (col + N <= end) return;
#pragma unroll
  for (int i = 0; i < N; ++i)
    if (col + i >= end) values[i] = hidden;
}

/// Threads of a block whose threads hold so many packs of a row each, or 0 where the row is longer.
inline unsigned holding_threads(std::int64_t cols, int width, int held) {
  const std::int64_t packs = (cols + width - 1) / width;
  const std::int64_t threads = ((packs + held - 1) / held + kWarp - 1) / kWarp * kWarp;
  return threads <= kMostRowThreads ? static_cast<unsigned>(threads) : 0;
}

/// visit(i, col) for the packs of a row that are this thread's, i = 0, 1, ... kHeld is how many it
/// holds in registers at the most; 0: none, and i is always 0.
template <int N, int kHeld, typename Visit>
__device__ __forceinline__ void for_held(std::int64_t cols, Visit visit) {
  if constexpr (kHeld == 0) {
    for_packs<N>(cols, [&](std::int64_t col) { visit(0, col); });
  } else {
    // Rows that are held are short.
    const int count = static_cast<int>(cols), own = static_cast<int>(threadIdx.x) * N,
              step = static_cast<int>(blockDim.x) * N;
#pragma unroll
    for (int i = 0; i < kHeld; ++i)
      if (own + i * step < count) visit(i, own + i * step);
  }
}

/// A thread's packs of a row: all are asked for at once, so that their ways overlap.
template <int N, int kHeld, typename T>
class Row {
 public:
  __device__ Row(const T* row, std::int64_t cols) : row_(row) {
    if constexpr (kHeld > 0)
      for_held<N, kHeld>(cols, [&](int i, int col) { packs_[i].read(row + col); });
  }
  /// Pack i, at column col.
  __device__ __forceinline__ void get(int i, std::int64_t col, float (&values)[N]) const {
    if constexpr (kHeld > 0)
      packs_[i].get(values);
    else
      load<N>(row_ + col, values);
  }

 private:
  const T* row_;
  Pack<T, N> packs_[kHeld > 0 ? kHeld : 1];
};

}  // namespace stepcast::cuda
