#include "kernels/shapes/rotary.h"

#include <cmath>

namespace stepcast {

RotaryTable::RotaryTable(std::int64_t positions, std::int64_t head_dim, double base)
    : pairs(head_dim / 2) {
  std::vector<double> frequencies;
  for (std::int64_t i = 0; i < pairs; ++i)
    frequencies.push_back(
        std::pow(base, -2.0 * static_cast<double>(i) / static_cast<double>(head_dim)));
  cosines.reserve(static_cast<std::size_t>(positions * pairs));
  sines.reserve(cosines.capacity());
  for (std::int64_t position = 0; position < positions; ++position)
    for (const double frequency : frequencies) {
      const double angle = static_cast<double>(position) * frequency;
      cosines.push_back(static_cast<float>(std::cos(angle)));
      sines.push_back(static_cast<float>(std::sin(angle)));
    }
}

}  // namespace stepcast
