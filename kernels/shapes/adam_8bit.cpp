#include "kernels/shapes/adam_8bit.h"

#include <algorithm>
#include <vector>

namespace stepcast {
namespace {

ByteScale make_scale(bool has_sign) {
  std::vector<double> values = {0, 1};
  int parts = has_sign ? 1 : 2;
  double power = 1e-6;
  for (int exponent = 0; exponent < 7; ++exponent, parts *= 2, power *= 10)
    for (int part = 0; part < parts; ++part) {
      const double middle = power * (0.1 + 0.9 * (part + 0.5) / parts);
      values.push_back(middle);
      if (has_sign) values.push_back(-middle);
    }
  std::ranges::sort(values);
  ByteScale scale{};
  for (std::size_t i = 0; i < scale.values.size(); ++i)
    scale.values[i] = static_cast<float>(values[i]);
  for (std::size_t i = 0; i < scale.middles.size(); ++i)
    scale.middles[i] = (scale.values[i] + scale.values[i + 1]) / 2;
  return scale;
}

}  // namespace

const ByteScale& byte_scale(bool has_sign) {
  static const ByteScale with_sign = make_scale(true), without = make_scale(false);
  return has_sign ? with_sign : without;
}

}  // namespace stepcast
