// The channels and streams for point-to-point transfers between pipeline stages. Activations follow
// the order of the virtual stages: in a V schedule, from the first stage to the last and then back.
#pragma once

#include <vector>

#include "sim/program/builder.h"
#include "sim/program/job.h"

namespace stepcast {

/// The communicator (channel) and stream of the sending or receiving end of a point-to-point
/// connection.
struct MessageSide {
  Channel channel{};
  Stream stream{};
};

/// The point-to-point connections between two consecutive virtual stages on adjacent pipeline
/// ranks.
struct PipelineDirection {
  MessageSide send_activation, receive_activation;
  MessageSide send_gradient, receive_gradient;
};

/// Returns the point-to-point connections for activations that flow from the first pipeline stage
/// toward the last. Their communicators (channels) always exist and need no declaration.
PipelineDirection forward_direction();
/// Declares and returns the point-to-point connections for activations that flow from the last
/// pipeline stage toward the first. They get separate communicators (channels), numbered after all
/// others, so that the messages of each direction stay in order.
PipelineDirection declare_reverse_direction(ProgramBuilder& program);
/// Stores in `place` the peers of a rank for activations that flow from the last pipeline stage
/// toward the first: they come from rank `next` and go to rank `previous`. `first` is the index of
/// the first of the four communicators (channels) that declare_reverse_direction() declared.
void place_on_way_back(RankPlace& place, std::size_t first, Rank previous, Rank next);

}  // namespace stepcast
