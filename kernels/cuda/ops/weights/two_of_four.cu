#include <cmath>

#include "kernels/cuda/ops/primitives/each.h"
#include "kernels/cuda/ops/weights/two_of_four.h"

namespace stepcast::cuda {
namespace {

/// Returns the index in the dense matrix of element `i` of `group`. In 2:4 sparsity, a group is
/// four consecutive elements of a row, or of a column if shape.along_columns is set.
__device__ std::int64_t dense_index(const SparseShape& shape, std::int64_t group, int i) {
  if (!shape.along_columns) return group * 4 + i;
  const std::int64_t per_column = shape.rows / 4;
  return (group % per_column * 4 + i) * shape.columns + group / per_column;
}

/// Prunes a matrix to 2:4 sparsity, with one thread per 4 x 4 tile. If two elements have equal
/// magnitudes, the lower index wins, as in the CPU kernel.
template <typename T>
struct PruneTileBody {
  std::int64_t columns;
  const T* weight;
  T* pruned;
  __device__ void operator()(std::int64_t tile) const {
    const std::int64_t corner = tile / (columns / 4) * 4 * columns + tile % (columns / 4) * 4;
    float values[16];
#pragma unroll
    for (int i = 0; i < 16; ++i) values[i] = to_float(weight[corner + i / 4 * columns + i % 4]);
    unsigned kept = 0, open = 0xffff;
    while (open != 0) {
      int best = __ffs(static_cast<int>(open)) - 1;
      float largest = -1;
#pragma unroll
      for (int i = 0; i < 16; ++i)
        if ((open >> i & 1U) != 0 && fabsf(values[i]) > largest) {
          largest = fabsf(values[i]);
          best = i;
        }
      kept |= 1U << best;
      open &= ~kept;
      const unsigned row = 0xfU << (best / 4 * 4), column = 0x1111U << (best % 4);
      if (__popc(kept & row) == 2) open &= ~row;
      if (__popc(kept & column) == 2) open &= ~column;
    }
#pragma unroll
    for (int i = 0; i < 16; ++i)
      pruned[corner + i / 4 * columns + i % 4] =
          from_float<T>((kept >> i & 1U) != 0 ? values[i] : 0);
  }
};

/// Packs a pruned matrix into the 2:4 sparse format. Each thread packs two groups of four elements,
/// because the position indices of two groups are stored in one byte.
template <typename T>
struct PackGroupsBody {
  SparseShape shape;
  const T* pruned;
  T* packed;
  __device__ void operator()(std::int64_t byte) const {
    int indices = 0;
    for (int half = 0; half < 2; ++half) {
      const std::int64_t group = 2 * byte + half;
      int held = 0;
      for (int i = 0; i < 4 && held < 2; ++i) {
        const T value = pruned[dense_index(shape, group, i)];
        if (to_float(value) == 0) continue;
        packed[2 * group + held] = value;
        indices |= i << (half * 4 + held * 2);
        ++held;
      }
      for (; held < 2; ++held) packed[2 * group + held] = from_float<T>(0);
    }
    reinterpret_cast<std::uint8_t*>(packed + shape.rows * shape.columns / 2)[byte] =
        static_cast<std::uint8_t>(indices);
  }
};

template <typename T>
struct UnpackGroupBody {
  SparseShape shape;
  const T* packed;
  T* weight;
  __device__ void operator()(std::int64_t group) const {
    const int indices =
        reinterpret_cast<const std::uint8_t*>(packed + shape.rows * shape.columns / 2)[group / 2] >>
        (group % 2 * 4);
    for (int i = 0; i < 4; ++i) {
      T element = from_float<T>(0);
      for (int held = 0; held < 2; ++held)
        if (const T value = packed[2 * group + held];
            (indices >> (held * 2) & 3) == i && to_float(value) != 0)
          element = value;
      weight[dense_index(shape, group, i)] = element;
    }
  }
};

}  // namespace

template <typename T>
void prune_two_of_four(std::int64_t rows, std::int64_t columns, const T* weight, T* along_rows,
                       T* along_columns, DeviceContext& context) {
  const std::int64_t count = rows * columns;
  T* const pruned =
      reinterpret_cast<T*>(context.scratch(static_cast<std::size_t>(count) * sizeof(T)));
  each(count / 16, PruneTileBody<T>{columns, weight, pruned}, context.stream());
  each(count / 8, PackGroupsBody<T>{{rows, columns, false}, pruned, along_rows}, context.stream());
  each(count / 8, PackGroupsBody<T>{{rows, columns, true}, pruned, along_columns},
       context.stream());
}

template <typename T>
void unpack_two_of_four(const SparseShape& shape, const T* packed, T* weight,
                        DeviceContext& context) {
  each(shape.rows * shape.columns / 4, UnpackGroupBody<T>{shape, packed, weight}, context.stream());
}

#define STEPCAST_OF(T)                                                                           \
  template void prune_two_of_four(std::int64_t, std::int64_t, const T*, T*, T*, DeviceContext&); \
  template void unpack_two_of_four(const SparseShape&, const T*, T*, DeviceContext&);
STEPCAST_OF(float)
STEPCAST_OF(Bf16)
STEPCAST_OF(Fp16)

}  // namespace stepcast::cuda
