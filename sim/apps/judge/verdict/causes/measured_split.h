// Where the ranks of a real run spent a step, from profiler traces or from a runtime's own timers.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/base/quantity.h"

namespace stepcast {

/// The parts of one rank's typical step, which sum to the step time.
struct RankTimeSplit {
  Seconds compute{0};
  Seconds communication{0};  ///< exposed collectives and messages, with the wait for other ranks
  Seconds data_wait{0};
  Seconds idle{0};  ///< the rest
};

struct MeasuredSplit {
  std::string source;                ///< its name in reports
  std::vector<RankTimeSplit> ranks;  ///< some or all ranks; empty if nothing was measured
  /// The shares of `compute` in GEMMs and convolutions, and in fused attention; both 0 if unknown.
  double gemm_share = 0, attention_share = 0;
  /// The measured over the predicted transfer time of collectives within and between nodes.
  std::optional<double> node_slowdown = {}, network_slowdown = {};
  /// The FLOP/s of the GEMMs while they run, and the mean width of their operands; 0 if unknown.
  double gemm_rate = 0, gemm_bits = 0;
};

}  // namespace stepcast
