// What nccl-tests measures, as predictions: one collective of one size on an idle network, by
// nccl-tests' own definitions of size and bandwidth (its doc/PERFORMANCE.md).
//
//   CollectiveBench bench(fabric, first_gpus(fabric, 16, 8), CollectiveKind::kAllReduce);
//   FlowPlan plan = bench.plan(profile, Bytes(1 << 20), {});
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/network/bench/bench_ops.h"
#include "sim/network/collective_flows.h"

namespace stepcast {

/// The first `per_node` GPUs of as many nodes as make `count`; the last node may have fewer. Throws
/// Error(kInfeasible) when the fabric has not got so many.
std::vector<std::uint32_t> first_gpus(const Fabric& fabric, std::int64_t count,
                                      std::int64_t per_node);

/// How NCCL is run, beyond the network profile.
struct BenchSettings {
  CollectiveChoice choice{};  ///< as NCCL_ALGO and NCCL_PROTO
  BenchLaunch launch = BenchLaunch::kProcessPerGpu;
  HashOutcome hash = HashOutcome::kMean;  ///< on a hashed fabric
};

/// One operation of one communicator, for any profile and size.
class CollectiveBench {
 public:
  /// `gpus` in communicator order, distinct. `choice`: what plans may be asked for, besides what
  /// the library chooses from.
  CollectiveBench(const Fabric& fabric, std::vector<std::uint32_t> gpus, CollectiveKind op,
                  const CollectiveChoice& choice = {});

  int num_ranks() const { return group_.num_ranks(); }
  const GroupGeometry& group() const { return group_; }
  /// Returns the time that the host needs to launch the operation, which it takes at least.
  Seconds launch_time(const NetworkProfile& profile, BenchLaunch launch) const;
  /// Returns the calibration's factor on the simulated time of a sendrecv's messages. It is 1 for
  /// other operations, whose transfers include their correction.
  double sendrecv_correction(const NetworkProfile& profile, Bytes size) const;

  /// Returns copies of the benches whose flows collide with each other's on a hashed fabric.
  static std::vector<CollectiveBench> together(const Fabric& fabric,
                                               std::vector<CollectiveBench> benches);

  /// `size` as nccl-tests counts it: the buffer of one rank, for all_gather and reduce_scatter the
  /// concatenated one. FlowPlan::uncontended is the time; algorithm, protocol and channels are
  /// what was chosen. Throws Error(kUnsupported) when the settings ask for what these GPUs can't
  /// do.
  FlowPlan plan(const NetworkProfile& profile, Bytes size, const BenchSettings& settings) const;
  /// What is on the wire at the same time: one transfer for a collective, for sendrecv one for each
  /// rank. Plans refer to the bench.
  std::vector<FlowPlan> transfers(const NetworkProfile& profile, Bytes size,
                                  const BenchSettings& settings) const;

 private:
  int channels_of(const NetworkProfile& profile, Bytes size, const FlowPlan& plan) const;
  void overlap_calls(const NetworkProfile& profile, Bytes size, FlowPlan& plan) const;
  FlowPlan plan_message(std::size_t rank, const NetworkProfile& profile, Bytes size,
                        HashOutcome hash) const;
  FlowPlan plan_send_recv(const NetworkProfile& profile, Bytes size, HashOutcome hash) const;
  static void find_collisions(const Fabric& fabric, std::span<CollectiveBench> benches);

  CollectiveKind op_;
  GroupGeometry group_;
  std::vector<PairGeometry> neighbours_;  ///< of sendrecv: each rank and the next
  std::vector<Collisions> collisions_;    ///< of the group, or of each of `neighbours_`
};

}  // namespace stepcast
