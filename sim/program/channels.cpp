#include "sim/program/channels.h"

#include <algorithm>

#include "sim/program/op_text.h"
#include "sim/program/report_lines.h"

namespace stepcast {

std::vector<StreamRow> first_streams() {
  return {{"compute", "compute"},
          {"tensor", std::string("tensor") + kParallelTrackMark},
          {"data", std::string("data") + kParallelTrackMark},
          {"embedding", "embedding gradients"},
          {"send_next", kSendTrackMark + std::string("next")},
          {"recv_previous", kReceiveTrackMark + std::string("previous")},
          {"send_previous", kSendTrackMark + std::string("previous")},
          {"recv_next", kReceiveTrackMark + std::string("next")}};
}

std::vector<ChannelRow> first_channels() {
  using enum ChannelKind;
  const std::string pipeline = "pipeline and its bubble";
  return {{"tensor", kGroup, Channel::kTensor, "tensor", "tensor-parallel communication"},
          {"data", kGroup, Channel::kData, "data", kDataParallelLine},
          {"embedding", kGroup, Channel::kEmbedding, "embedding", "embedding gradients"},
          {"model", kGroup, Channel::kModel, "model", kGradientNormLine, true},
          {"next", kSend, Channel::kRecvPrevious, "pipeline", pipeline, true},
          {"previous", kReceive, Channel::kSendNext, "pipeline", pipeline, true},
          {"next", kReceive, Channel::kSendPrevious, "pipeline", pipeline, true},
          {"previous", kSend, Channel::kRecvNext, "pipeline", pipeline, true}};
}

std::vector<bool> channels_used(const Program& program) {
  std::vector<std::uint8_t> called(program.blocks.size());
  std::vector<bool> used(program.channels.size());
  for (const Call& call : program.calls) called[call.block] = 1;
  for (std::size_t block = 0; block < program.blocks.size(); ++block)
    for (const Op& op : program.blocks[block].ops)
      if (const auto channel = channel_of(op.what); channel && called[block])
        used[static_cast<std::size_t>(*channel)] = true;
  return used;
}

ChannelCursor::ChannelCursor(const Program& program, Channel channel)
    : program_(program), ops_(program.blocks.size()) {
  for (std::size_t block = 0; block < ops_.size(); ++block)
    for (std::uint32_t position = 0; const Op& op : program.blocks[block].ops) {
      if (channel_of(op.what) == channel) ops_[block].push_back(position);
      ++position;
    }
  skip_empty_calls();
}

const Op& ChannelCursor::op() const {
  return program_.blocks[program_.calls[call_].block].ops[ops_of_call()[at_]];
}

std::string ChannelCursor::place() const { return place_of(program_, call_, ops_of_call()[at_]); }

void ChannelCursor::advance() {
  ++at_;
  if (at_ < ops_of_call().size()) return;
  at_ = 0;
  ++call_;
  skip_empty_calls();
}

void ChannelCursor::skip_empty_calls() {
  const std::vector<Call>& calls = program_.calls;
  const auto next = std::find_if(calls.begin() + call_, calls.end(),
                                 [this](const Call& call) { return !ops_[call.block].empty(); });
  call_ = static_cast<std::uint32_t>(next - calls.begin());
}

}  // namespace stepcast
