// The channels and streams on which stages pass on tensors. Forward is the way of the parts of the
// model: with a V it leads from the first stage to the last, and then back.
#pragma once

#include <vector>

#include "sim/program/builder.h"
#include "sim/program/job.h"

namespace stepcast {

/// One end of a way of messages.
struct MessageSide {
  Channel channel{};
  Stream stream{};
};

/// Between a part and the one behind it, on two neighbouring stages.
struct MessageWay {
  MessageSide send_activation, receive_activation;
  MessageSide send_gradient, receive_gradient;
};

/// The way forward; every program has its channels.
MessageWay way_there();
/// The way back, which has channels of its own, so that messages of one kind keep their order.
/// Declares them, behind all others.
MessageWay declare_way_back(ProgramBuilder& program);
/// Places a rank on the way back, whose first channel is `first`: tensors come from the next stage
/// and go to the previous one.
void place_on_way_back(RankPlace& place, std::size_t first, Rank previous, Rank next);

}  // namespace stepcast
