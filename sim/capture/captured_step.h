// Turns a record into the step that is predicted.
#pragma once

#include <string>

#include "sim/capture/record.h"
#include "sim/cost/timed_operators.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {

/// The size of the global batch as the user states it. A count of 0 is taken from the record.
struct StatedBatch {
  double tokens = 0, samples = 0;
};

/// Returns the step of `record`. `regime` describes the cluster, and `timed` has the operators
/// that were measured on its device. Throws Error: kInput if the ranks'
/// programs do not fit together, and kUnsupported if they cannot be extended to all ranks.
RecordedStep captured_step(Record record, StatedBatch stated, Regime regime,
                           const TimedOperators& timed = {});

/// Returns the attention kernel of the record's first attention, such as "cuDNN", or "".
std::string captured_attention(const Record& record);

}  // namespace stepcast
