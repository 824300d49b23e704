// A stage's weights as a list of runs, each with the shard that this rank updates. The gradient
// reduction and the optimizer step both iterate over them.
#pragma once

#include <vector>

#include "sim/lowering/stage_buffers.h"

namespace stepcast {

/// One run of a set of weights. It does not own what it points to.
struct WeightPiece {
  const WeightBuffers* weights;
  const WeightRun* run;
};
std::vector<WeightPiece> weight_pieces(const std::vector<WeightBuffers>& weights);
std::int64_t count_of(const std::vector<WeightBuffers>& weights);

/// Return the parameters of a run that this rank updates, and their reduced gradients.
View own_parameters(const WeightPiece& piece);
View own_gradients(const WeightPiece& piece);

/// Returns the weights grouped by the ranks that shard them, dense weights first.
std::vector<std::vector<WeightBuffers>> by_data_group(const std::vector<WeightBuffers>& weights);

/// Returns the event that a collective over the weights' data group signals: `dense` for dense
/// weights, whose channel has no events.
EventId event_of(const WeightBuffers& weights, CollectiveKind kind, EventId dense);

}  // namespace stepcast
