// Communication by NCCL, where each rank has a GPU of its own: collectives and messages are kernels
// of the rank's streams, and the host does not wait.
//
// A rank has a communicator for each of its channels: one per group, and one per peer and direction
// of messages. The kernels of a communicator run one after the other, so messages that shared one
// could not overlap.
//
// NCCL requires all ranks to issue the operations of all communicators in one order [NCCL user
// guide, "Using multiple NCCL communicators concurrently"]. Ranks follow the order of
// message_order.h, which explains why it cannot deadlock. No NCCL group spans two communicators, so
// the host may block in any call: when NCCL connects two ranks at their first transfer, when CUDA
// loads a kernel or frees memory, and under CUDA_LAUNCH_BLOCKING=1.
//
// One assumption remains: kernels that wait for their peers must leave SMs for earlier work. NCCL
// 2.26 and later ensure this with NCCL_LAUNCH_ORDER_IMPLICIT, which load_gpu_module() sets. With
// older versions, the kernels of a rank's communicators must fit on the GPU together.
#pragma once

#include <nccl.h>

#include <array>
#include <memory>
#include <string>
#include <vector>

#include "kernels/cuda/device/cuda_device.h"
#include "kernels/cuda/device/nccl_library.h"
#include "kernels/runtime/live/live_rank.h"

namespace stepcast {

class NcclExchange final : public Exchange {
 public:
  /// Creates this rank's NCCL communicators. All ranks of the job must call it together, and use
  /// the host communicators of `rank` for the rendezvous. `rank.device` must be a CudaDevice that
  /// outlives this object. Throws Error(kLiveRank) with NCCL's error message.
  NcclExchange(const Job& job, Rank own, const LiveRank& rank);

  void collective(Stream stream, Channel channel, CollectiveKind kind,
                  std::span<const ExchangePart> parts, Element element, ReduceOp reduce) override;
  void send(Stream stream, Channel channel, std::span<const std::byte> bytes) override;
  void receive(Stream stream, Channel channel, std::span<std::byte> bytes) override;
  std::span<const PostponedSend> postponed_sends() const override { return postponed_sends_; }

 private:
  struct Destroy {
    void operator()(ncclComm* communicator) const;
  };
  /// This rank's end of a communicator.
  struct Member {
    ncclComm* communicator = nullptr;
    int index = 0;
  };

  void join_groups(const LiveRank& rank);
  void join_peers(const Job& job, Rank own, Communicator& world);
  void join(Channel channel, const ncclUniqueId& id, int members, int index);
  const Member& member(Channel channel) const {
    return members_[static_cast<std::size_t>(channel)];
  }

  CudaDevice& device_;
  std::vector<PostponedSend> postponed_sends_;
  /// The communicators in creation order. Creating or destroying one blocks until its other members
  /// do so too, so all ranks must use the same order.
  std::vector<std::unique_ptr<ncclComm, Destroy>> communicators_;
  std::array<Member, kMaxChannels> members_;  ///< indexed by Channel
};

}  // namespace stepcast
