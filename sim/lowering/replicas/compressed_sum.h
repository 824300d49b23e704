// The sum of gradients over replicas, sent smaller than it is (plan/compressors.h).
#pragma once

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// Inside the update block, before anything reads the sums: backward is over, and every replica has
/// its own gradients.
void write_compressed_sum(StageWriter& writer, const Step& step,
                          const std::vector<WeightBuffers>& weights);

}  // namespace stepcast
