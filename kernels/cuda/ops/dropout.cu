#include "kernels/cuda/ops/dropout.h"
#include "kernels/cuda/ops/primitives/divider.h"
#include "kernels/cuda/ops/primitives/each.h"
#include "sim/base/error.h"

namespace stepcast::cuda {
namespace {

/// The keys for the ten rounds of the Philox random number generator. They depend only on the seed,
/// so they are computed once for all elements.
struct PhiloxKeys {
  std::uint32_t first[10], second[10];
  explicit PhiloxKeys(std::uint64_t seed) {
    for (std::uint32_t round = 0; round < 10; ++round) {
      first[round] = static_cast<std::uint32_t>(seed) + round * 0x9E3779B9U;
      second[round] = static_cast<std::uint32_t>(seed >> 32) + round * 0xBB67AE85U;
    }
  }
};

/// Four random 32-bit words from the same Philox generator as in kernels/cpu/dropout.cpp.
struct PhiloxWords {
  std::uint32_t words[4];
  __device__ __forceinline__ PhiloxWords(std::uint64_t counter, const PhiloxKeys& keys) {
    std::uint32_t x0 = static_cast<std::uint32_t>(counter),
                  x1 = static_cast<std::uint32_t>(counter >> 32), x2 = 0, x3 = 0;
#pragma unroll
    for (int round = 0; round < 10; ++round) {
      const std::uint64_t product0 = std::uint64_t{0xD2511F53U} * x0;
      const std::uint64_t product2 = std::uint64_t{0xCD9E8D57U} * x2;
      x0 = static_cast<std::uint32_t>(product2 >> 32) ^ x1 ^ keys.first[round];
      x1 = static_cast<std::uint32_t>(product2);
      x2 = static_cast<std::uint32_t>(product0 >> 32) ^ x3 ^ keys.second[round];
      x3 = static_cast<std::uint32_t>(product0);
    }
    words[0] = x0, words[1] = x1, words[2] = x2, words[3] = x3;
  }
};

/// The dropout mask: decides which elements are kept, and scales them.
struct Keep {
  DropoutShape shape;
  Divider by_block;
  PhiloxKeys keys;
  std::uint32_t threshold;
  float scale;

  /// Creates the dropout mask for a tensor of shape `of_tensor`, which must have fewer than 2^31
  /// rows.
  explicit Keep(const DropoutShape& of_tensor, const Dropout& dropout)
      : shape(of_tensor),
        by_block(of_tensor.rows_per_block == 0 ? 1 : of_tensor.rows_per_block),
        keys(dropout.seed),
        threshold(dropout_threshold(dropout.probability)),
        scale(static_cast<float>(1 / (1 - dropout.probability))) {
    STEPCAST_CHECK(shape.rows < std::int64_t{1} << 31, "dropout of more than 2^31 rows");
    if (shape.global_cols == 0) shape.global_cols = shape.cols;
  }

  /// Returns an element's index in the unsharded tensor; the device version of
  /// DropoutShape::index_of_row().
  __device__ __forceinline__ std::uint64_t index(std::int64_t r, std::int64_t col) const {
    std::int64_t row = shape.first_row + r;
    if (shape.rows_per_block != 0)
      row += by_block(static_cast<int>(r)) * (shape.block_stride - shape.rows_per_block);
    return static_cast<std::uint64_t>(row * shape.global_cols + shape.first_col + col);
  }

  /// Applies dropout to N consecutive elements starting at (row, col): scales the kept values and
  /// zeroes the dropped values. If N > 1, the first element's index in the unsharded tensor must be
  /// a multiple of 4, because each Philox counter yields four random numbers (see
  /// whole_counters()).
  template <int N>
  __device__ __forceinline__ void apply(std::int64_t row, std::int64_t col,
                                        float (&values)[N]) const {
    if (threshold == 0) {
#pragma unroll
      for (int i = 0; i < N; ++i) values[i] *= scale;
      return;
    }
    const std::uint64_t at = index(row, col);
    if constexpr (N == 1) {
      const PhiloxWords drawn(at / 4, keys);
      values[0] = drawn.words[at % 4] < threshold ? 0 : values[0] * scale;
    } else {
#pragma unroll
      for (int i = 0; i < N; i += 4) {
        const PhiloxWords drawn(at / 4 + static_cast<unsigned>(i / 4), keys);
#pragma unroll
        for (int j = 0; j < 4; ++j)
          values[i + j] = drawn.words[j] < threshold ? 0 : values[i + j] * scale;
      }
    }
  }

  bool whole_counters() const { return shape.global_cols % 4 == 0 && shape.first_col % 4 == 0; }
};

template <typename T>
struct ForwardBody {
  Keep keep;
  const T *x, *bias, *residual;
  T* y;
  template <int N>
  __device__ void run(std::int64_t row, std::int64_t col) const {
    const std::int64_t at = row * keep.shape.cols + col;
    float values[N], shifts[N] = {}, old[N] = {};
    load<N>(x + at, values);
    if (bias != nullptr) load<N>(bias + col, shifts);
    if (residual != nullptr) load<N>(residual + at, old);
    for (int i = 0; i < N; ++i) values[i] += shifts[i];
    keep.apply(row, col, values);
    for (int i = 0; i < N; ++i) values[i] += old[i];
    save<N>(y + at, values);
  }
};

}  // namespace

template <typename T>
void residual_dropout_forward(const DropoutShape& shape, const Dropout& dropout, const T* x,
                              const T* bias, const T* residual, T* y, DeviceContext& context) {
  const Keep keep(shape, dropout);
  each_in_rows<kWidest<T>>(
      shape.rows, shape.cols,
      keep.whole_counters() && aligned(x) && aligned(bias) && aligned(residual) && aligned(y),
      ForwardBody<T>{keep, x, bias, residual, y}, context.stream());
}

#define STEPCAST_OF(T)                                                                            \
  template void residual_dropout_forward(const DropoutShape&, const Dropout&, const T*, const T*, \
                                         const T*, T*, DeviceContext&);
STEPCAST_OF(float)
STEPCAST_OF(Bf16)
STEPCAST_OF(Fp16)

}  // namespace stepcast::cuda
