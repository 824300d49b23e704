#include "kernels/runtime/live/host_exchange.h"

#include <algorithm>

namespace stepcast {

HostExchange::HostExchange(const Program& program, const LiveRank& rank)
    : device_(*rank.device), place_(rank.place) {
  for (std::size_t c = 0; c < program.channels.size(); ++c) {
    const std::size_t way = std::min(c, static_cast<std::size_t>(program.channels[c].meets));
    const bool is_group = program.channels[c].kind == ChannelKind::kGroup;
    groups_[c] = (is_group ? rank.groups[c] : rank.ways[way]).get();
  }
}

std::span<std::byte> HostExchange::staged(Room& room, std::size_t bytes) const {
  if (room.bytes < bytes) {
    room.memory = {};  // before the new one is taken
    room.memory = device_.allocate_host(Bytes(static_cast<std::int64_t>(bytes)));
    room.bytes = bytes;
  }
  return {room.memory.get(), bytes};
}

void HostExchange::collective(Stream stream, Channel channel, CollectiveKind kind,
                              std::span<const ExchangePart> parts, Element element,
                              ReduceOp reduce) {
  device_.wait(stream);
  Communicator& communicator = at(channel);
  for (const ExchangePart& part : parts) {
    if (device_.host_memory()) {
      communicator.run(kind, part.from, part.to, element, reduce);
      continue;
    }
    const std::span<std::byte> from = staged(from_, part.from.size()),
                               to = staged(to_, part.to.size());
    device_.read(part.from.data(), from);
    communicator.run(kind, from, to, element, reduce);
    // A reduction's root alone has the result.
    if (kind != CollectiveKind::kReduce || communicator.index() == 0)
      device_.write(to, part.to.data());
  }
}

void HostExchange::send(Stream stream, Channel channel, std::span<const std::byte> bytes) {
  device_.wait(stream);
  if (device_.host_memory()) return at(channel).send(peer(channel), bytes);
  const std::span<std::byte> copy = staged(from_, bytes.size());
  device_.read(bytes.data(), copy);
  at(channel).send(peer(channel), copy);
}

void HostExchange::receive(Stream stream, Channel channel, std::span<std::byte> bytes) {
  device_.wait(stream);
  if (device_.host_memory()) return at(channel).receive(peer(channel), bytes);
  const std::span<std::byte> copy = staged(to_, bytes.size());
  at(channel).receive(peer(channel), copy);
  device_.write(copy, bytes.data());
}

}  // namespace stepcast
