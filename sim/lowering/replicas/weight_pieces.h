// The weights of a stage as replicas share them: run by run, each with the part that this rank
// updates. Both the sum of gradients and the optimizer's step go through them.
#pragma once

#include <vector>

#include "sim/lowering/stage_buffers.h"

namespace stepcast {

/// One run of some weights; it points into them.
struct WeightPiece {
  const WeightBuffers* weights;
  const WeightRun* run;
};
std::vector<WeightPiece> weight_pieces(const std::vector<WeightBuffers>& weights);
std::int64_t count_of(const std::vector<WeightBuffers>& weights);

/// Return what this rank updates of a run, and what it has the sums of.
View own_parameters(const WeightPiece& piece);
View own_gradients(const WeightPiece& piece);

/// Returns the weights by the ranks that shard them: the dense ones first.
std::vector<std::vector<WeightBuffers>> by_data_group(const std::vector<WeightBuffers>& weights);

/// Returns the event that a collective over the weights' data group signals: `dense` for dense
/// weights, whose channel has no events.
EventId event_of(const WeightBuffers& weights, CollectiveKind kind, EventId dense);

}  // namespace stepcast
