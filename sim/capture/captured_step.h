// Converts the record of a captured PyTorch script to a training step that can be simulated.
#pragma once

#include <string>

#include "sim/capture/record.h"
#include "sim/cost/timed_operators.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {

/// The global batch size that the user specified, in tokens and in samples. If a field is 0, the
/// recorded value is used.
struct StatedBatch {
  double tokens = 0, samples = 0;
};

/// Why the recorded batch may be wrong in each unit. A member is empty if that count is certain.
struct BatchDoubts {
  std::string samples, tokens;
};

/// Returns the doubts of `header` that the user has not settled by stating the batch. A step
/// without tokens is counted in samples, so both members are then equal.
BatchDoubts batch_doubts(const RankHeader& header, StatedBatch stated);

/// Builds the step to simulate from `record`. `regime` describes the cluster, and `timed` has the
/// operator times measured on the cluster's device. Throws Error(kInput) if the recorded ranks'
/// programs are inconsistent with each other, and Error(kUnsupported) if they cannot be extended to
/// the ranks that were not recorded.
RecordedStep captured_step(Record record, StatedBatch stated, Regime regime,
                           const TimedOperators& timed = {});

/// Returns the backend of the first attention operator in `record`, such as "cuDNN", or "" if there
/// is none.
std::string captured_attention(const Record& record);

}  // namespace stepcast
