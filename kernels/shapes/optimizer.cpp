#include "kernels/shapes/optimizer.h"

#include <cmath>

namespace stepcast {

float trust_ratio(const LambNorms& norms) {
  if (norms.weights == 0 || norms.direction == 0) return 1;
  return static_cast<float>(std::sqrt(norms.weights / norms.direction));
}

float clip_factor(double norm, double max_norm) {
  const double factor = max_norm / (norm + 1e-6);
  return factor < 1 ? static_cast<float>(factor) : 1.0f;
}

}  // namespace stepcast
