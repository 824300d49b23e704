#include "sim/lowering/pipeline/pipeline_directions.h"

#include <array>

namespace stepcast {

PipelineDirection forward_direction() {
  return {.send_activation = {Channel::kSendNext, Stream::kSendNext},
          .receive_activation = {Channel::kRecvPrevious, Stream::kRecvPrevious},
          .send_gradient = {Channel::kSendPrevious, Stream::kSendPrevious},
          .receive_gradient = {Channel::kRecvNext, Stream::kRecvNext}};
}

PipelineDirection declare_reverse_direction(ProgramBuilder& program) {
  const auto side = [&](const char* peer, ChannelKind kind, int meets) {
    const auto own = program.facts().channels.size();
    const bool sends = kind == ChannelKind::kSend;
    const std::string name = peer;
    return MessageSide{
        program.channel({.name = name,
                         .kind = kind,
                         .meets = static_cast<Channel>(own + static_cast<std::size_t>(meets)),
                         .report_key = "pipeline",
                         .report_line = "pipeline and its bubble",
                         .joins_stages = true}),
        program.stream(
            {.name = (sends ? "send_" : "recv_") + name + "_back",
             .track = (sends ? kSendTrackMark : kReceiveTrackMark) + name + " on the way back"})};
  };
  PipelineDirection way;
  way.send_activation = side("previous", ChannelKind::kSend, 1);
  way.receive_activation = side("next", ChannelKind::kReceive, -1);
  way.receive_gradient = side("previous", ChannelKind::kReceive, 1);
  way.send_gradient = side("next", ChannelKind::kSend, -1);
  return way;
}

void place_on_way_back(RankPlace& place, std::size_t first, Rank previous, Rank next) {
  // The peer of each channel, in the order of declare_reverse_direction(): send activation, receive
  // activation, receive gradient, send gradient.
  const std::array<Rank, 4> others = {previous, next, previous, next};
  for (std::size_t i = 0; i < others.size(); ++i) place.channels[first + i] = others[i];
}

}  // namespace stepcast
