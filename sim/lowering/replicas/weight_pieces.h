// The weights of a stage as replicas share them: run by run, each with the part that this rank
// updates. Both the sum of gradients and the optimizer's step go through them.
#pragma once

#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// One run of some weights; it points into them.
struct WeightPiece {
  const WeightBuffers* weights;
  const WeightRun* run;
};
std::vector<WeightPiece> weight_pieces(const std::vector<WeightBuffers>& weights);

/// Return what this rank updates of a run, and what it has the sums of.
View own_parameters(const WeightPiece& piece, const Step& step);
View own_gradients(const WeightPiece& piece, const Step& step);

/// Returns the weights of experts apart from the others, where they lie on ranks of their own.
std::vector<std::vector<WeightBuffers>> by_home(const std::vector<WeightBuffers>& weights);

/// How the ranks that train the same weights reach each other.
struct ReplicaChannel {
  WeightHome home{};
  Stream stream = Stream::kData;
  Channel channel = Channel::kData;
  EventId reduced = kNone, gathered = kNone;
};
/// `weights` are all of one home. Experts have events of their own, and all others reach `done`.
ReplicaChannel replica_channel(const std::vector<WeightBuffers>& weights,
                               const GroupChannels& groups, EventId done);

}  // namespace stepcast
