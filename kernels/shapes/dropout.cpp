#include "kernels/shapes/dropout.h"

#include <algorithm>

namespace stepcast {

std::uint32_t dropout_threshold(double probability) {
  return static_cast<std::uint32_t>(std::min(probability * 4294967296.0, 4294967295.0));
}

}  // namespace stepcast
