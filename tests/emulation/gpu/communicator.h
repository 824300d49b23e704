// An NCCL communicator on the strict GPU, with the behavior that NCCL's user guide allows:
//
// - Every operation, a send included, holds its stream until its peers have reached theirs. Real
//   sends of a few megabytes fit into NCCL's buffers, which hides a deadlock in small tests.
// - The operations of a group on one communicator are one kernel, in which messages progress
//   together. The kernel waits for all streams of these operations, and they all wait for it.
// - The kernels of one communicator run in the order of issue.
// - The first collective, and the first message between two ranks, set up connections. That blocks
//   the host until the peers have made their calls too.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "kernels/cuda/wrappers/stream.h"
#include "kernels/runtime/ranks/element.h"
#include "tests/emulation/gpu/machine.h"
#include "tests/emulation/gpu/rendezvous.h"

namespace stepcast::emulation {

enum class NcclCall : std::uint8_t {
  kAllReduce,
  kAllGather,
  kReduceScatter,
  kBroadcast,
  kReduce,
  kSend,
  kRecv
};

/// The arguments of one call, with the meanings that NCCL gives them.
struct NcclOperation {
  NcclCall call{};
  const void* from = nullptr;
  void* to = nullptr;
  std::size_t count = 0;
  Element element{};
  ReduceOp reduce = ReduceOp::kSum;
  int peer = 0;  ///< the peer of a send or receive, or the root of a collective
  StreamHandle stream = nullptr;
};

class NcclCommunicator {
 public:
  /// Blocks until all members have joined. Throws Fault if two of them use the same GPU.
  NcclCommunicator(const std::string& folder, int size, int rank);
  NcclCommunicator(const NcclCommunicator&) = delete;
  NcclCommunicator& operator=(const NcclCommunicator&) = delete;

  int size() const { return size_; }

  /// Throws Fault(kInvalidCall) if the operation violates a documented precondition.
  void check(const NcclOperation& operation) const;
  /// Tells the peers that this rank is ready to set up the connection that `operation` needs.
  void offer_connection(const NcclOperation& operation);
  void wait_for_connection(const NcclOperation& operation);
  /// Enqueues the kernel of a group's operations.
  void launch(const std::vector<NcclOperation>& operations);
  /// Waits for the last kernel. The last member to leave removes the folder.
  void leave();

 private:
  struct Progress;

  std::string connection_of(const NcclOperation& operation) const;
  std::string next_file(const NcclOperation& operation);
  bool run_kernel(std::vector<Progress>& operations, WorkMemory& memory);
  bool advance_send(Progress& send) const;
  bool advance_receive(Progress& receive) const;
  bool advance_collective(Progress& collective);
  void touch(const NcclOperation& operation, WorkMemory& memory) const;
  ByteRange input_of(const NcclOperation& operation) const;
  ByteRange output_of(const NcclOperation& operation) const;

  Rendezvous rendezvous_;
  int size_, rank_, device_;
  std::set<std::string> connected_;
  std::map<std::string, std::uint64_t> issued_;  ///< operations, by connection
  std::uint64_t launched_kernels_ = 0, finished_kernels_ = 0;
  std::optional<StreamPoint> last_kernel_;
  std::string previous_contribution_;  ///< this rank's file of the previous collective
};

}  // namespace stepcast::emulation
