#include "kernels/cpu/signs.h"

#include <algorithm>

#include "kernels/shapes/vectorize.h"

namespace stepcast::cpu {
namespace {

STEPCAST_VECTORIZED double sum_of_magnitudes(std::int64_t n, const float* x) {
  double sum = 0;
#pragma omp simd reduction(+ : sum)
  for (std::int64_t i = 0; i < n; ++i) sum += static_cast<double>(x[i] < 0 ? -x[i] : x[i]);
  return sum;
}

}  // namespace

void pack_signs(const QuantizeShape& shape, const float* x, std::uint8_t* codes, float* scales) {
  for_blocks(shape, [&](std::int64_t b, std::int64_t begin, std::int64_t count) {
    scales[b] =
        static_cast<float>(sum_of_magnitudes(count, x + begin) / static_cast<double>(count));
  });
  for (std::int64_t begin = 0; begin < shape.n; begin += 8) {
    unsigned bits = 0;
    const std::int64_t count = std::min<std::int64_t>(8, shape.n - begin);
    for (std::int64_t i = 0; i < count; ++i) bits |= (x[begin + i] >= 0 ? 1U : 0U) << i;
    codes[begin / 8] = static_cast<std::uint8_t>(bits);
  }
}

void unpack_signs(const QuantizeShape& shape, const std::uint8_t* codes, const float* scales,
                  float* x) {
  for_blocks(shape, [&](std::int64_t b, std::int64_t begin, std::int64_t count) {
    for (std::int64_t i = begin; i < begin + count; ++i)
      x[i] = (codes[i / 8] >> i % 8 & 1) != 0 ? scales[b] : -scales[b];
  });
}

}  // namespace stepcast::cpu
