// The work of a step as a log counts it, from which the lengths of the samples follow.
#pragma once

namespace stepcast {

/// The Trainer's counts for a mean step on all GPUs. Each is 0 if it is not logged.
struct LoggedWork {
  double flops = 0;  ///< from total_flos: 6 x padded tokens x non-embedding parameters
  double padded_tokens = 0, real_tokens = 0;
  double samples = 0;  ///< approximate, since it is derived from the logged throughput
  /// Whether `flops` may count only half of the 4-bit weights. Transformers before 4.34 counts a
  /// byte with two such weights as one parameter.
  bool may_halve_4_bit_weights = false;
};

}  // namespace stepcast
