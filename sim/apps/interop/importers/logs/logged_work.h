// The FLOP, token and sample counts from a training log, which are used to infer the mean sample
// length.
#pragma once

namespace stepcast {

/// The Trainer's logged counts, averaged per step and summed over all GPUs. A field is 0 if it was
/// not logged.
struct LoggedWork {
  double flops = 0;  ///< from total_flos: 6 x padded tokens x non-embedding parameters
  double padded_tokens = 0, real_tokens = 0;
  double samples = 0;  ///< approximate, since it is derived from the logged throughput
  /// Whether `flops` may count only half of the 4-bit weights. Transformers before 4.34 counts a
  /// byte with two such weights as one parameter.
  bool may_halve_4_bit_weights = false;
};

}  // namespace stepcast
