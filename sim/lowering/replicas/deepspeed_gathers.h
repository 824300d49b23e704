// Replays how DeepSpeed's ZeRO-3 gathers, prefetches and releases single tensors in one microbatch
// (PartitionedParameterCoordinator in deepspeed/runtime/zero). The program gathers whole modules;
// the replay tells how many bytes they send and hold.
#pragma once

#include <vector>

#include "sim/lowering/stage_buffers.h"

namespace stepcast {

/// The gathered weights during one pass of a layer, the embedding or the head.
struct DeepspeedGathers {
  std::int64_t first_bytes = 0;  ///< held when the pass begins, or for the head, during the loss
  std::int64_t most_bytes = 0;
  /// The bytes gathered for the pass, relative to the module's weights. Reuse makes it less than 1,
  /// and recomputation can make it more.
  double sent_share = 0;
};

/// Returns the figures of `pass` for each graph of `model`, which must be the only virtual stage.
std::vector<DeepspeedGathers> replay_deepspeed_gathers(const Step& step, const ChunkBuffers& model,
                                                       Pass pass);

}  // namespace stepcast
