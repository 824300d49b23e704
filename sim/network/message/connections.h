// The connections of a collective or a message: who sends how many bytes to whom, over which
// cables, and after which arrivals. Of a GroupGeometry they read only NCCL's layout, which is the
// order of each ring and the NICs of each channel, and none of its link loads.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "sim/collective/schedule.h"
#include "sim/network/group_geometry.h"
#include "sim/network/message/cluster_platform.h"

namespace stepcast {

/// Sends its bytes in equal chunks, one chunk at a time. Times are in seconds.
struct ChunkConnection {
  std::uint32_t from = 0, to = 0;  ///< hosts of the platform
  bool leaves_node = false;
  std::vector<CableRoute> routes = {};
  double bytes = 0;
  double flight = 0;  ///< the latency of its links
  /// The connections whose chunks this one reduces or forwards.
  std::vector<std::uint32_t> inputs = {};
  /// The connection that must have sent everything before this one starts.
  std::optional<std::uint32_t> after = {};
  /// Connections with the same number form one pipeline, such as the ring of one channel.
  std::uint32_t pipeline = 0;

  // The software's costs, which chunk_plan.h adds.
  double setup = 0;        ///< before each chunk, at the sender
  double hop = 0;          ///< after each chunk, at the receiver
  double rate_bound = 0;   ///< bytes per second; 0: none
  double window_rate = 0;  ///< the window's bytes divided by the round-trip time; 0: no window
};
using Connections = std::vector<ChunkConnection>;

/// Builds the connections of one operation. Except in a closed ring, inputs precede their readers.
class ConnectionBuilder {
 public:
  /// `routing` is the platform's fabric or one of its Fabric::fewer_detours(). `channels` is the
  /// number of NCCL channels between two NICs.
  ConnectionBuilder(const ClusterPlatform& platform, const Fabric& routing, int channels)
      : platform_(platform), routing_(routing), channels_(channels) {}

  void add_message(std::uint32_t from, std::uint32_t to, double size);
  void add_rings(const GroupGeometry& group, CollectiveKind kind, double size);
  void add_trees(const GroupGeometry& group, double size);
  /// Adds an all-reduce in the NVSwitches, with double trees between the nodes.
  void add_nvls(const GroupGeometry& group, double size);
  /// Adds one connection for each transfer, in the schedule's order.
  void add_schedule(const GroupGeometry& group, const CollectiveSchedule& schedule, Bytes size);

  Connections take() { return std::move(connections_); }

 private:
  using Ids = std::vector<std::uint32_t>;

  std::uint32_t add(ChunkConnection connection, std::span<const LinkId> path,
                    std::uint64_t port = 0);
  std::uint32_t add_on_channel(const GroupGeometry& group, int channel, ChunkConnection connection,
                               std::uint64_t port);
  std::vector<Ids> add_tree(const GroupGeometry& group, int channel, std::uint32_t tree,
                            const Ids& gpus, const Ids& parents, double bytes,
                            std::vector<Ids> inputs);
  Ids add_at_switch(const Ids& node, const Ids& gpus, bool up, double bytes, const Ids& inputs);

  const ClusterPlatform& platform_;
  const Fabric& routing_;
  int channels_;
  Connections connections_;
};

}  // namespace stepcast
