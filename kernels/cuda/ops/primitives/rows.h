// Helpers for kernels with one thread block per row: block sizes, and loops over a row's vectors
// (packs).
#pragma once

#include "kernels/cuda/ops/primitives/pack.h"
#include "kernels/cuda/ops/primitives/reduce.h"

namespace stepcast::cuda {

inline constexpr int kMostRowThreads = 512;

/// Returns the block size for a row: a multiple of the warp size, with one pack per thread if the
/// row is short.
inline dim3 row_threads(std::int64_t cols, int width) {
  const std::int64_t packs = (cols + width - 1) / width;
  const std::int64_t whole = (packs + kWarp - 1) / kWarp * kWarp;
  return dim3(static_cast<unsigned>(whole < kWarp             ? kWarp
                                    : whole < kMostRowThreads ? whole
                                                              : kMostRowThreads));
}

/// Calls visit(col) for this thread's packs of a row. Every pass over a row after the first hits
/// L1, because the rows of all blocks on an SM fit there.
template <int N, typename Visit>
__device__ __forceinline__ void for_packs(std::int64_t cols, Visit visit) {
  for (std::int64_t col = static_cast<std::int64_t>(threadIdx.x) * N; col < cols;
       col += static_cast<std::int64_t>(blockDim.x) * N)
    visit(col);
}

/// Sets the elements from column `end` on to `hidden` in the pack at column `col`. Packs that end
/// before `end` need no per-element test.
template <int N, typename Column>
__device__ __forceinline__ void hide_from(Column end, Column col, float hidden,
                                          float (&values)[N]) {
  if (col + N <= end) return;
#pragma unroll
  for (int i = 0; i < N; ++i)
    if (col + i >= end) values[i] = hidden;
}

/// Returns the block size at which each thread holds `held` packs of a row, or 0 if the row is too
/// long.
inline unsigned holding_threads(std::int64_t cols, int width, int held) {
  const std::int64_t packs = (cols + width - 1) / width;
  const std::int64_t threads = ((packs + held - 1) / held + kWarp - 1) / kWarp * kWarp;
  return threads <= kMostRowThreads ? static_cast<unsigned>(threads) : 0;
}

/// Calls visit(i, col) for this thread's packs of a row, i = 0, 1, ... kHeld is the maximum number
/// of packs kept in registers; if it is 0, i is always 0.
template <int N, int kHeld, typename Visit>
__device__ __forceinline__ void for_held(std::int64_t cols, Visit visit) {
  if constexpr (kHeld == 0) {
    for_packs<N>(cols, [&](std::int64_t col) { visit(0, col); });
  } else {
    // Rows kept in registers are short, so int suffices.
    const int count = static_cast<int>(cols), own = static_cast<int>(threadIdx.x) * N,
              step = static_cast<int>(blockDim.x) * N;
#pragma unroll
    for (int i = 0; i < kHeld; ++i)
      if (own + i * step < count) visit(i, own + i * step);
  }
}

/// A thread's packs of a row. All loads are issued at once so that their latencies overlap.
template <int N, int kHeld, typename T>
class Row {
 public:
  __device__ Row(const T* row, std::int64_t cols) : row_(row) {
    if constexpr (kHeld > 0)
      for_held<N, kHeld>(cols, [&](int i, int col) { packs_[i].read(row + col); });
  }
  /// Reads pack i, which is at column col.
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
