// Helpers for kernels in which each thread block processes one row of a matrix: thread block sizes,
// and loops over the row in packs (vectors of elements that are loaded together).
#pragma once

#include "kernels/cuda/ops/primitives/pack.h"
#include "kernels/cuda/ops/primitives/reduce.h"

namespace stepcast::cuda {

inline constexpr int kMaxRowThreads = 512;

/// Returns the thread block size for a matrix row of `cols` elements that is read in vectors of
/// `width`: one thread per vector, rounded up to whole warps, and at most kMaxRowThreads.
inline dim3 row_threads(std::int64_t cols, int width) {
  const std::int64_t packs = (cols + width - 1) / width;
  const std::int64_t whole = (packs + kWarp - 1) / kWarp * kWarp;
  return dim3(static_cast<unsigned>(whole < kWarp            ? kWarp
                                    : whole < kMaxRowThreads ? whole
                                                             : kMaxRowThreads));
}

/// Calls visit(col) with the first column of each N-element vector that this thread handles in a
/// matrix row of `cols` elements. Repeated loops over a row hit L1, because the rows of all thread
/// blocks on an SM fit there.
template <int N, typename Visit>
__device__ __forceinline__ void for_packs(std::int64_t cols, Visit visit) {
  for (std::int64_t col = static_cast<std::int64_t>(threadIdx.x) * N; col < cols;
       col += static_cast<std::int64_t>(blockDim.x) * N)
    visit(col);
}

/// Masks a vector of N elements of a matrix row, which starts at column `col`: sets the elements at
/// column `end` and beyond to `hidden`. Vectors that end before `end` skip the per-element test.
template <int N, typename Column>
__device__ __forceinline__ void hide_from(Column end, Column col, float hidden,
                                          float (&values)[N]) {
  if (col + N <= end) return;
#pragma unroll
  for (int i = 0; i < N; ++i)
    if (col + i >= end) values[i] = hidden;
}

/// Returns the number of threads, rounded up to whole warps, needed to keep a matrix row of `cols`
/// elements in registers if each thread holds `held` vectors of `width` elements. Returns 0 if more
/// than kMaxRowThreads would be needed.
inline unsigned holding_threads(std::int64_t cols, int width, int held) {
  const std::int64_t packs = (cols + width - 1) / width;
  const std::int64_t threads = ((packs + held - 1) / held + kWarp - 1) / kWarp * kWarp;
  return threads <= kMaxRowThreads ? static_cast<unsigned>(threads) : 0;
}

/// Calls visit(i, col) for each N-element vector that this thread handles in a matrix row: i = 0,
/// 1, ... numbers the thread's vectors, and col is the vector's first column. kHeld is the maximum
/// number of vectors that a thread keeps in registers; if it is 0, i is always 0.
template <int N, int kHeld, typename Visit>
__device__ __forceinline__ void for_held(std::int64_t cols, Visit visit) {
  if constexpr (kHeld == 0) {
    for_packs<N>(cols, [&](std::int64_t col) { visit(0, col); });
  } else {
    // A row that fits in registers is short, so 32-bit column indices cannot overflow.
    const int count = static_cast<int>(cols), own = static_cast<int>(threadIdx.x) * N,
              step = static_cast<int>(blockDim.x) * N;
#pragma unroll
    for (int i = 0; i < kHeld; ++i)
      if (own + i * step < count) visit(i, own + i * step);
  }
}

/// One thread's share of a matrix row: up to kHeld vectors of N elements, kept in registers. All
/// loads are issued at once so that their latencies overlap. If kHeld is 0, get() reads memory.
template <int N, int kHeld, typename T>
class Row {
 public:
  __device__ Row(const T* row, std::int64_t cols) : row_(row) {
    if constexpr (kHeld > 0)
      for_held<N, kHeld>(cols, [&](int i, int col) { packs_[i].read(row + col); });
  }
  /// Converts this thread's i-th vector, which starts at column `col` of the matrix row, to floats.
  __device__ __forceinline__ void get(int i, std::int64_t col, float (&values)[N]) const {
    if constexpr (kHeld > 0)
      packs_[i].get(values);
    else
      load<N>(row_ + col, values);
  }

 private:
  const T* row_;
  Pack<T, N> packs_[kHeld + (kHeld == 0)];  // An array needs at least one element.
};

}  // namespace stepcast::cuda
