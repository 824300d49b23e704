// Communication by NCCL, where each rank has a GPU of its own: collectives and messages are kernels
// of the rank's streams, and the host does not wait.
//
// A communicator for each group of the rank, and one for each direction of a pair of neighbours,
// since kernels of one communicator run one after the other: a message must not wait for one of
// another direction that its partner has yet to send.
//
// Neighboring stages both send and then receive, so they would call their two communicators in
// opposite orders, which NCCL does not allow. A send is therefore postponed, and issued in one
// group with the receive that follows it, as in Megatron-LM. Any other work issues it alone.
//
// The messages of the first step go through the host. In that step libraries create handles,
// compile kernels and upload tables, which waits for all streams of the device. A pending NCCL send
// would then deadlock whenever its receiver first needs something else from this rank.
#pragma once

#include <nccl.h>

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kernels/cuda/device/cuda_device.h"
#include "kernels/runtime/live/host_exchange.h"
#include "kernels/runtime/live/live_rank.h"

namespace stepcast {

class NcclExchange final : public Exchange {
 public:
  /// Called by all ranks of the job together; they talk over the communicators of `rank` to find
  /// each other. Its device is a CudaDevice, and outlives this. Throws Error(kLiveRank) with NCCL's
  /// reason.
  NcclExchange(int own, const Program& program, const LiveRank& rank);

  void collective(Stream stream, Channel channel, CollectiveKind kind,
                  std::span<const ExchangePart> parts, Element element, ReduceOp reduce) override;
  void send(Stream stream, Channel channel, std::span<const std::byte> bytes) override;
  void receive(Stream stream, Channel channel, std::span<std::byte> bytes) override;
  void end_step() override { first_step_.reset(); }

 private:
  struct Destroy {
    void operator()(ncclComm* communicator) const { (void)ncclCommDestroy(communicator); }
  };
  using Communicator = std::unique_ptr<ncclComm, Destroy>;

  /// Has either `sent` or `received`.
  struct Message {
    Stream stream;
    std::span<const std::byte> sent = {};
    std::span<std::byte> received = {};
  };

  void postpone(const Message& message);
  void issue_postponed();
  void join_group(const LiveRank& rank, std::size_t channel);
  void join_neighbours(int own, const LiveRank& rank);
  /// A pair of neighbours, both ways; this rank is member `index`, and 0 is the earlier stage.
  void join_pair(const std::array<ncclUniqueId, 2>& ids, int index);
  void connect(Stream stream);
  const Communicator& of(Stream stream) const {
    return messages_[static_cast<std::size_t>(stream)];
  }

  CudaDevice& device_;
  std::array<Communicator, kMaxChannels> groups_;
  std::array<int, kMaxChannels> indices_{};         ///< of this rank in each group
  std::array<Communicator, kMaxStreams> messages_;  ///< by stream; empty for those of collectives
  std::vector<Message> postponed_;
  std::optional<HostExchange> first_step_;  ///< carries messages until the first step has ended
};

/// What CudaPlatform takes.
std::unique_ptr<Exchange> nccl_exchange(const Job& job, const RankContext& context,
                                        const LiveRank& rank);

/// "2.27.3"
std::string nccl_version();

}  // namespace stepcast
