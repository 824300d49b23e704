// Settings of gradient compression between data-parallel replicas.
#pragma once

#include <cstdint>
#include <string>

namespace stepcast {

struct GradientCompression {
  std::string method;      ///< the name of a method in compressors.cpp, or empty for no compression
  std::int64_t rank = 4;   ///< for power_sgd: the rank of the low-rank factors
  double density = 0.001;  ///< for top_k: the fraction of elements that is sent
  /// Whether the compression error is added to the next step's gradient.
  bool error_feedback = true;
  /// First training step with compression; earlier steps, if any, reduce uncompressed gradients.
  std::int64_t from_step = 0;

  bool is_used() const { return !method.empty(); }
};

}  // namespace stepcast
