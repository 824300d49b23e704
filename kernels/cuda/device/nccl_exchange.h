// Implements communication between ranks with NCCL, for jobs with one GPU per rank. Collectives and
// point-to-point messages run as kernels on the rank's CUDA streams, asynchronously to the host.
//
// A rank has one communicator per process group, and one per peer and direction for point-to-point
// messages. Separate communicators let messages overlap, because NCCL serializes the kernels of
// each communicator.
//
// NCCL requires all ranks to issue the operations of all communicators in the same order [NCCL user
// guide, "Using multiple NCCL communicators concurrently"]. message_order.h defines this order and
// explains why it cannot deadlock. No ncclGroupStart()/ncclGroupEnd() pair spans two communicators,
// so it is safe for the host to block in any call. The host does block when NCCL connects two ranks
// at their first transfer, when CUDA loads a kernel or frees memory, and under
// CUDA_LAUNCH_BLOCKING=1.
//
// To avoid deadlock, NCCL kernels that wait for their peers must also leave SMs free for work that
// was issued earlier. NCCL 2.26 and later ensure this with NCCL_LAUNCH_ORDER_IMPLICIT, which
// load_gpu_module() sets. With older versions, the kernels of all of a rank's communicators must
// fit on the GPU at the same time.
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
  /// An NCCL communicator, and this rank's index within that communicator.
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
