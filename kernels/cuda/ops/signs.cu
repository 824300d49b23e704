#include "kernels/cuda/ops/primitives/each.h"
#include "kernels/cuda/ops/primitives/reduce.h"
#include "kernels/cuda/ops/signs.h"

namespace stepcast::cuda {
namespace {

/// The number of thread blocks that sum one quantization block in parallel.
constexpr int kParts = 64;

/// Sums absolute values. Each thread block writes its partial sum to `partial`, whose shape is
/// (quantization blocks, kParts).
__global__ void __launch_bounds__(kThreads)
    magnitudes_kernel(QuantizeShape shape, const float* x, float* partial) {
  const std::int64_t first = static_cast<std::int64_t>(blockIdx.x) * shape.block;
  const std::int64_t last = first + shape.block < shape.n ? first + shape.block : shape.n;
  float sum = 0;
  for (std::int64_t i = first + blockIdx.y * kThreads + threadIdx.x; i < last;
       i += std::int64_t{kParts} * kThreads)
    sum += fabsf(x[i]);
  sum = over_block(sum, Sum{});
  if (threadIdx.x == 0) partial[blockIdx.x * kParts + blockIdx.y] = sum;
}

struct MeanBody {
  QuantizeShape shape;
  const float* partial;
  float* scales;
  __device__ void operator()(std::int64_t b) const {
    double sum = 0;
    for (int part = 0; part < kParts; ++part) sum += partial[b * kParts + part];
    const std::int64_t left = shape.n - b * shape.block;
    scales[b] =
        static_cast<float>(sum / static_cast<double>(left < shape.block ? left : shape.block));
  }
};

/// Each thread packs the signs of eight elements into one byte.
struct PackBody {
  std::int64_t n;
  const float* x;
  std::uint8_t* codes;
  __device__ void operator()(std::int64_t byte) const {
    unsigned bits = 0;
    for (int i = 0; i < 8; ++i)
      if (byte * 8 + i < n && x[byte * 8 + i] >= 0) bits |= 1U << i;
    codes[byte] = static_cast<std::uint8_t>(bits);
  }
};

struct UnpackBody {
  std::int64_t block;
  const std::uint8_t* codes;
  const float* scales;
  float* x;
  __device__ void operator()(std::int64_t i) const {
    const float scale = scales[i / block];
    x[i] = (codes[i / 8] >> i % 8 & 1) != 0 ? scale : -scale;
  }
};

}  // namespace

void pack_signs(const QuantizeShape& shape, const float* x, std::uint8_t* codes, float* scales,
                DeviceContext& context) {
  const std::int64_t blocks = shape.blocks();
  if (blocks == 0) return;
  auto* const partial = reinterpret_cast<float*>(
      context.scratch(static_cast<std::size_t>(blocks * kParts) * sizeof(float)));
  launch(magnitudes_kernel, dim3(static_cast<unsigned>(blocks), kParts), dim3(kThreads), 0,
         context.stream(), shape, x, partial);
  each(blocks, MeanBody{shape, partial, scales}, context.stream());
  each((shape.n + 7) / 8, PackBody{shape.n, x, codes}, context.stream());
}

void unpack_signs(const QuantizeShape& shape, const std::uint8_t* codes, const float* scales,
                  float* x, DeviceContext& context) {
  each(shape.n, UnpackBody{shape.block, codes, scales, x}, context.stream());
}

}  // namespace stepcast::cuda
