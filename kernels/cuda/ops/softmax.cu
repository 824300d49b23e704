#include <array>
#include <cmath>

#include "kernels/cuda/ops/primitives/approximate.h"
#include "kernels/cuda/ops/primitives/divider.h"
#include "kernels/cuda/ops/primitives/rows.h"
#include "kernels/cuda/ops/softmax.h"
#include "sim/base/error.h"

namespace stepcast::cuda {
namespace {

/// The number of 16-byte vectors that each thread keeps in registers. A single warp handles rows of
/// up to 256 vectors (128 in the backward pass) without block-level synchronization. Rows that do
/// not fit in the block's registers are reloaded from L1.
constexpr int kHeldForward = 8, kHeldBackward = 4;

/// Describes the row of attention scores that this thread block processes. `first` is the offset of
/// the row. `seen` is the number of scores at the start of the row that are not hidden by the
/// causal mask.
struct SeenRow {
  std::int64_t first;
  int seen;
  __device__ __forceinline__ SeenRow(const SoftmaxShape& shape, const Divider& by_queries)
      : first(blockIdx.x * shape.keys), seen(static_cast<int>(shape.keys)) {
    if (!shape.causal) return;
    const int row = static_cast<int>(blockIdx.x), queries = static_cast<int>(shape.queries);
    seen += row - by_queries(row) * queries + 1 - queries;
    if (seen < 0) seen = 0;
  }
};

/// Computes the softmax of rows that fit in registers. A fully masked row gets zeros.
template <int N, int kHeld, typename T>
__global__ void __launch_bounds__(kMaxRowThreads)
    forward_kernel(SoftmaxShape shape, Divider by_queries, const T* scores, T* p) {
  const SeenRow row(shape, by_queries);
  const Row<N, kHeld, T> of_scores(scores + row.first, row.seen);
  const float scale = shape.scale * kLog2E;
  float values[kHeld][N] = {}, largest = -INFINITY, sum = 0;
  for_held<N, kHeld>(row.seen, [&](int i, int col) {
    of_scores.get(i, col, values[i]);
#pragma unroll
    for (int j = 0; j < N; ++j) values[i][j] *= scale;
    hide_from(row.seen, col, -INFINITY, values[i]);
#pragma unroll
    for (int j = 0; j < N; ++j) largest = fmaxf(largest, values[i][j]);
  });
  largest = over_block(largest, Largest{});
  for_held<N, kHeld>(row.seen, [&](int i, int) {
#pragma unroll
    for (int j = 0; j < N; ++j) sum += values[i][j] = exp2_approximate(values[i][j] - largest);
  });
  const float inverse = reciprocal_approximate(over_block(sum, Sum{}));
  for_held<N, kHeld>(shape.keys, [&](int i, int col) {
    if (col < row.seen) {
#pragma unroll
      for (int j = 0; j < N; ++j) values[i][j] *= inverse;
    } else {
#pragma unroll
      for (int j = 0; j < N; ++j) values[i][j] = 0;
    }
    save<N>(p + row.first + col, values[i]);
  });
}

/// Computes the softmax of rows that do not fit in registers. The running sum is rescaled whenever
/// the maximum grows [Milakov and Gimelshein 2018, Online normalizer calculation for softmax], so a
/// row is read twice, not three times.
template <int N, typename T>
__global__ void __launch_bounds__(kMaxRowThreads)
    long_forward_kernel(SoftmaxShape shape, Divider by_queries, const T* scores, T* p) {
  const SeenRow row(shape, by_queries);
  const float scale = shape.scale * kLog2E;
  const auto scaled = [&](std::int64_t col, float(&values)[N]) {
    load<N>(scores + row.first + col, values);
#pragma unroll
    for (int j = 0; j < N; ++j) values[j] *= scale;
    hide_from(std::int64_t{row.seen}, col, -INFINITY, values);
  };
  float own = -INFINITY, sum = 0;
  for_packs<N>(row.seen, [&](std::int64_t col) {
    float values[N], top = own;
    scaled(col, values);
#pragma unroll
    for (int j = 0; j < N; ++j) top = fmaxf(top, values[j]);
    if (top == -INFINITY) return;
    sum *= exp2_approximate(own - top);
    own = top;
#pragma unroll
    for (int j = 0; j < N; ++j) sum += exp2_approximate(values[j] - top);
  });
  const float largest = over_block(own, Largest{});
  if (own != -INFINITY) sum *= exp2_approximate(own - largest);
  const float inverse = reciprocal_approximate(over_block(sum, Sum{}));
  for_packs<N>(shape.keys, [&](std::int64_t col) {
    float values[N] = {};
    if (col < row.seen) {
      scaled(col, values);
#pragma unroll
      for (int j = 0; j < N; ++j) values[j] = exp2_approximate(values[j] - largest) * inverse;
    }
    save<N>(p + row.first + col, values);
  });
}

template <int N, int kHeld, typename T>
__global__ void __launch_bounds__(kMaxRowThreads)
    backward_kernel(SoftmaxShape shape, Divider by_queries, const T* p, const T* dp, T* dscores) {
  const SeenRow row(shape, by_queries);
  const Row<N, kHeld, T> of_p(p + row.first, row.seen), of_dp(dp + row.first, row.seen);
  const auto get = [&](int i, int col, float(&weights)[N], float(&gradients)[N]) {
    of_p.get(i, col, weights);
    of_dp.get(i, col, gradients);
    hide_from(row.seen, col, 0, weights);
    hide_from(row.seen, col, 0, gradients);
  };
  float mean = 0;
  for_held<N, kHeld>(row.seen, [&](int i, int col) {
    float weights[N], gradients[N];
    get(i, col, weights, gradients);
#pragma unroll
    for (int j = 0; j < N; ++j) mean += weights[j] * gradients[j];
  });
  mean = over_block(mean, Sum{});
  for_held<N, kHeld>(shape.keys, [&](int i, int col) {
    float weights[N], gradients[N] = {};
    if (col < row.seen) {
      get(i, col, weights, gradients);
#pragma unroll
      for (int j = 0; j < N; ++j) gradients[j] = shape.scale * weights[j] * (gradients[j] - mean);
    }
    save<N>(dscores + row.first + col, gradients);
  });
}

/// Launches a softmax kernel with one thread block per row, choosing the variant by row length.
/// kernels[0] is for rows that one warp covers with one vector per thread, kernels[1] for rows that
/// fit in registers with `held` vectors per thread, and kernels[2] for longer rows.
template <typename Kernel, typename... Arguments>
void over_rows(const std::array<Kernel, 3>& kernels, int width, int held, const SoftmaxShape& shape,
               DeviceContext& context, Arguments... arguments) {
  const std::int64_t rows = shape.matrices * shape.queries;
  if (rows == 0 || shape.keys == 0) return;
  constexpr std::int64_t kMost = 0x7fffffff;
  STEPCAST_CHECK(rows <= kMost && shape.keys <= kMost, "softmax counts rows and keys in 31 bits");
  const unsigned holding = holding_threads(shape.keys, width, held);
  const std::size_t kernel = shape.keys <= width * kWarp ? 0 : holding > 0 ? 1 : 2;
  launch(kernels[kernel], dim3(static_cast<unsigned>(rows)),
         holding > 0 ? dim3(holding) : row_threads(shape.keys, width), 0, context.stream(), shape,
         Divider(shape.queries), arguments...);
}

}  // namespace

template <typename T>
void softmax_forward(const SoftmaxShape& shape, const T* scores, T* p, DeviceContext& context) {
  const auto run = [&]<int N>() {
    over_rows(std::array{forward_kernel<N, 1, T>, forward_kernel<N, kHeldForward, T>,
                         long_forward_kernel<N, T>},
              N, kHeldForward, shape, context, scores, p);
  };
  constexpr int kWidth = kWidest<T>;
  if (aligned(scores) && aligned(p) && shape.keys % kWidth == 0)
    run.template operator()<kWidth>();
  else
    run.template operator()<1>();
}

template <typename T>
void softmax_backward(const SoftmaxShape& shape, const T* p, const T* dp, T* dscores,
                      DeviceContext& context) {
  const auto run = [&]<int N>() {
    over_rows(std::array{backward_kernel<N, 1, T>, backward_kernel<N, kHeldBackward, T>,
                         backward_kernel<N, 0, T>},
              N, kHeldBackward, shape, context, p, dp, dscores);
  };
  constexpr int kWidth = kWidest<T>;
  if (aligned(p) && aligned(dp) && aligned(dscores) && shape.keys % kWidth == 0)
    run.template operator()<kWidth>();
  else
    run.template operator()<1>();
}

#define STEPCAST_OF(T)                                                              \
  template void softmax_forward(const SoftmaxShape&, const T*, T*, DeviceContext&); \
  template void softmax_backward(const SoftmaxShape&, const T*, const T*, T*, DeviceContext&);
STEPCAST_OF(float)
STEPCAST_OF(Bf16)
STEPCAST_OF(Fp16)

}  // namespace stepcast::cuda
