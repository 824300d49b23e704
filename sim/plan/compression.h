// Settings of gradient compression between data-parallel replicas.
#pragma once

#include <cstdint>
#include <string>

namespace stepcast {

struct GradientCompression {
  std::string method;          ///< a row of compressors.cpp; empty: none
  std::int64_t rank = 4;       ///< for power_sgd
  double density = 0.001;      ///< for top_k: the fraction of elements that is sent
  bool error_feedback = true;  ///< what was not sent is added to the next step's gradient
  std::int64_t from_step = 0;  ///< earlier steps reduce uncompressed gradients; 0: there are none

  bool is_used() const { return !method.empty(); }
};

}  // namespace stepcast
