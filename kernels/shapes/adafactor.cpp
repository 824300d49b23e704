#include "kernels/shapes/adafactor.h"

#include <algorithm>
#include <cmath>

namespace stepcast {

float adafactor_decay(std::int64_t step) {
  return static_cast<float>(1 - std::pow(static_cast<double>(step), -0.8));
}

float adafactor_ratio(const LambNorms& norms, std::int64_t elements) {
  const auto count = static_cast<double>(elements);
  return static_cast<float>(std::max(1e-3, std::sqrt(norms.weights / count)) /
                            std::max(1.0, std::sqrt(norms.direction / count)));
}

}  // namespace stepcast
