#include "kernels/cpu/optimizers/adam_8bit.h"

#include <algorithm>
#include <cmath>
#include <vector>

namespace stepcast {
namespace {

std::uint8_t nearest(const ByteScale& scale, float value) {
  return static_cast<std::uint8_t>(std::ranges::lower_bound(scale.middles, value) -
                                   scale.middles.begin());
}

/// Quantizes a block of n values into byte codes, and returns its scale: the largest magnitude.
float round_block(const ByteScale& scale, bool keeps_above_zero, std::int64_t n, const float* x,
                  std::uint8_t* codes) {
  const float largest = cpu::largest_magnitude(n, x);
  const float inverse = largest > 0 ? 1 / largest : 0;
  for (std::int64_t i = 0; i < n; ++i) {
    codes[i] = nearest(scale, x[i] * inverse);
    if (keeps_above_zero && codes[i] == 0 && x[i] > 0) codes[i] = 1;
  }
  return largest;
}

}  // namespace

namespace cpu {

void adam_8bit(const Adam& settings, const QuantizeShape& shape, const float* gradient,
               float* weights, const ByteMoments& moments) {
  const ByteScale &first = byte_scale(true), &second = byte_scale(false);
  thread_local std::vector<float> m, v;
  m.resize(static_cast<std::size_t>(shape.block));
  v.resize(static_cast<std::size_t>(shape.block));
  for_blocks(shape, [&](std::int64_t b, std::int64_t begin, std::int64_t count) {
    std::uint8_t *const codes1 = moments.codes1 + begin, *const codes2 = moments.codes2 + begin;
    for (std::int64_t i = 0; i < count; ++i) {
      m[static_cast<std::size_t>(i)] = moments.scales1[b] * first.values[codes1[i]];
      v[static_cast<std::size_t>(i)] = moments.scales2[b] * second.values[codes2[i]];
    }
    adam(settings, count, gradient + begin, weights + begin, m.data(), v.data());
    moments.scales1[b] = round_block(first, false, count, m.data(), codes1);
    moments.scales2[b] = round_block(second, true, count, v.data(), codes2);
  });
}

}  // namespace cpu
}  // namespace stepcast
