// Communication of a rank as work of its device's streams: what the executor issues collectives and
// messages to. How they travel is the implementation's business (host_exchange.h, and NCCL's in
// kernels/cuda/device/nccl_exchange.h).
#pragma once

#include <cstddef>
#include <span>

#include "kernels/runtime/live/message_order.h"
#include "kernels/runtime/ranks/element.h"
#include "sim/collective/kind.h"
#include "sim/program/program.h"

namespace stepcast {

/// One of the collectives that are launched together; see Communicator::run() for sizes.
struct ExchangePart {
  std::span<const std::byte> from;
  std::span<std::byte> to;
};

/// Memory is the device's.
class Exchange {
 public:
  virtual ~Exchange() = default;

  virtual void collective(Stream stream, Channel channel, CollectiveKind kind,
                          std::span<const ExchangePart> parts, Element element,
                          ReduceOp reduce) = 0;
  /// To and from the rank at the other end of the channel.
  virtual void send(Stream stream, Channel channel, std::span<const std::byte> bytes) = 0;
  virtual void receive(Stream stream, Channel channel, std::span<std::byte> bytes) = 0;
  /// Returns the sends that this rank must issue later than its program says. There are none unless
  /// a send blocks until it is received.
  virtual std::span<const PostponedSend> postponed_sends() const { return {}; }
};

}  // namespace stepcast
