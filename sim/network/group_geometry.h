// How a group of GPUs lies in the fabric: the rings, trees and exchanges of its collectives, and
// what each of them loads there. Depends on nothing but the fabric and the GPUs, so it outlives
// changes of the network profile; collective_flows.h turns loads into bytes and time.
//
// A rank's share of a collective runs over `channels` rings, each through another NIC of its node.
// A link's weight is the number of unit flows (one channel of one rank) that use it at the same
// time.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "sim/cost/network_profile.h"
#include "sim/network/exchange_loads.h"
#include "sim/network/link_weights.h"
#include "sim/network/schedule_loads.h"
#include "sim/network/server_loads.h"
#include "sim/network/tree_loads.h"
#include "sim/topology/fabric.h"

namespace stepcast {

/// The way from one GPU to another.
class PairGeometry {
 public:
  PairGeometry(const Fabric& fabric, std::uint32_t from, std::uint32_t to);
  bool same_node() const { return same_node_; }
  double bandwidth() const { return bandwidth_; }  ///< nominal, of the slowest link
  Seconds latency() const { return latency_; }     ///< of its links
  void set_latency(Seconds latency) { latency_ = latency; }
  const LinkWeights& links() const { return links_; }
  /// Returns the number of channels that NCCL derives from the speed of the sender's NIC.
  int nic_channels() const { return nic_channels_; }
  /// Returns a copy with this bandwidth, and without link latency.
  PairGeometry with_bandwidth(double bandwidth) const {
    PairGeometry copy = *this;
    copy.bandwidth_ = bandwidth;
    copy.latency_ = Seconds(0);
    return copy;
  }

 private:
  bool same_node_ = true;
  int nic_channels_ = 1;
  Seconds latency_{};
  double bandwidth_ = 0;
  LinkWeights links_;
};

/// What it takes that every member of a group sends to the next one at once, the last to the first.
struct ShiftLoads {
  PairGeometry slowest;  ///< the neighbours of least bandwidth, with the longest latency of any
  LinkWeights links;     ///< of all of them; unit: one message
  /// The nominal rate of each message, as the links inside nodes and between them allow it.
  double intra_rate = 0, inter_rate = 0;
};

/// Every node is walked over its own links; channel c enters and leaves it through its c-th NIC,
/// whose GPU passes on what the last GPU of the walk sends (NCCL's PXN; not over PCIe). Loads are
/// made alike for all nodes where the algorithm itself is not: a tree is given, at every node, the
/// load of its busiest. So ranks that are alike in the job stay alike for folding.
class GroupGeometry {
 public:
  /// `gpus` in communicator order, distinct. A group of one GPU has no links. Without `all_to_all`
  /// nothing of that kind may be asked for: its loads are the costliest to find. `ways`: what
  /// may be taken of the algorithms whose loads are found on demand.
  GroupGeometry(const Fabric& fabric, std::span<const std::uint32_t> gpus, bool all_to_all = true,
                std::span<const ScheduledWay> ways = {});

  /// Returns the geometry of `gpus`, if this group is within one node and they are the same GPUs of
  /// another such node. That is several times faster than the constructor.
  std::optional<GroupGeometry> moved_to(const Fabric& fabric,
                                        std::span<const std::uint32_t> gpus) const;

  /// Makes this group of two or more nodes represent one of `nodes` such nodes on a non-blocking
  /// fabric. It then has that group's size, bandwidths and link loads, except those of all-to-alls,
  /// shifts and schedules(). nodes(), ring() and members() still list only its own GPUs.
  void represent(const Fabric& fabric, std::uint32_t nodes);

  int num_ranks() const { return num_ranks_; }            ///< n
  int num_nodes() const { return num_nodes_; }            ///< N
  int ranks_per_node() const { return ranks_per_node_; }  ///< g, of the fullest node
  int num_channels() const { return num_channels_; }
  int num_rails() const { return num_rails_; }       ///< NICs in use, of the node with fewest
  bool has_switch() const { return has_switch_; }    ///< an NVSwitch joins the ranks of a node
  bool is_in_racks() const { return is_in_racks_; }  ///< Its first node spans_hosts().
  /// Returns the bandwidth of one rail at its NIC and slot. NCCL sees nothing beyond these.
  double rail_bandwidth() const { return rail_bandwidth_; }
  /// Returns whether NCCL considers LL128 if NCCL_PROTO is not set.
  bool enables_ll128() const { return enables_ll128_; }
  /// Returns whether NCCL considers PAT: for one CUDA GPU per node, from Pascal on.
  bool enables_pat() const { return enables_pat_; }
  /// Returns the factor by which the links between switches slow PAT more than a ring.
  double pat_slowdown() const { return pat_slowdown_; }

  /// The GPUs of channel `channel` in ring order, and the links of a message
  /// from one to the other, appended. Between nodes it leaves and enters through the channel's
  /// NICs; with `on_rail_of_receiver`, through those of the receiver's place in its node
  /// (relay_sets()).
  std::vector<std::uint32_t> ring(int channel) const;
  /// The GPU at whose NIC channel `channel` enters and leaves the node with this number.
  std::uint32_t rail(int node, int channel) const {
    const auto& of_node = rails_[static_cast<std::size_t>(node)];
    return of_node[static_cast<std::size_t>(channel) % of_node.size()];
  }
  void route(const Fabric& fabric, int channel, std::uint32_t from, std::uint32_t to,
             bool on_rail_of_receiver, std::vector<LinkId>& path) const;

  /// Returns a copy with these bandwidths for all algorithms, and without link latencies. Its
  /// timing_of() is thus that of the software alone (message/chunk_plan.h).
  GroupGeometry with_bandwidths(double intra, double inter) const {
    GroupGeometry copy = *this;
    copy.intra_bandwidth_ = copy.trees_.intra_bandwidth = copy.exchange_.intra_bandwidth = intra;
    copy.inter_bandwidth_ = copy.trees_.inter_bandwidth = copy.exchange_.inter_bandwidth = inter;
    copy.ring_latency_ = copy.tree_latency_ = copy.exchange_.latency = Seconds(0);
    copy.longest_ring_hop_ = copy.longest_tree_hop_ = copy.exchange_.mean_latency = Seconds(0);
    copy.pat_slowdown_ = 1;
    return copy;
  }

  /// Ring bandwidth over all channels at nominal capacities, as the links inside nodes allow it (a
  /// GPU's NVLink rate with a switch), and as those between nodes do (the sum of a node's NICs).
  /// Infinite where there are no such links.
  double intra_bandwidth() const { return intra_bandwidth_; }
  double inter_bandwidth() const { return inter_bandwidth_; }
  /// The same of double trees and of in-switch reduction with trees between nodes: bytes of the
  /// buffer per second.
  double tree_intra_bandwidth() const { return trees_.intra_bandwidth; }
  double tree_inter_bandwidth() const { return trees_.inter_bandwidth; }
  /// What the unit flow of a tree carries: one or two halves of a channel's share.
  int halves_per_tree_unit() const { return halves_per_tree_unit_; }
  /// The same for all_to_all, per rank: what it sends to other nodes, or in a group on one node.
  double all_to_all_intra_bandwidth() const { return exchange_.intra_bandwidth; }
  double all_to_all_inter_bandwidth() const { return exchange_.inter_bandwidth; }

  /// What the latencies of links add: once round a ring (the hop that a chunk does not take is the
  /// fastest one), from the farthest rank to the root of a tree, and to the farthest peer of a
  /// pairwise exchange.
  Seconds ring_latency() const { return ring_latency_; }
  Seconds tree_latency() const { return tree_latency_; }
  Seconds pair_latency() const { return exchange_.latency; }
  /// The longest way between two neighbours of a ring, and between two of a tree; and the mean one
  /// to the peers of an exchange in other nodes.
  Seconds longest_ring_hop() const { return longest_ring_hop_; }
  Seconds longest_tree_hop() const { return longest_tree_hop_; }
  Seconds mean_pair_latency() const { return exchange_.mean_latency; }

  /// Peers to which a rank sends at the same time in all_to_all: see exchange_loads.h.
  int all_to_all_peers_at_once() const { return exchange_.peers_at_once; }

  /// Loads of all channels' rings (unit: one channel); of double binary trees (tree_loads.h) and of
  /// in-switch reduction (unit: halves_per_tree_unit()); of a pairwise exchange (unit: one rank to
  /// one peer).
  const LinkWeights& ring_links() const { return ring_links_; }
  const LinkWeights& tree_links() const { return tree_links_; }
  const LinkWeights& nvls_links() const { return nvls_links_; }
  const LinkWeights& all_to_all_links() const { return exchange_.links; }
  const LinkWeights& links_of(Algorithm algorithm) const;
  /// The same of a way to do `kind`, whatever it is.
  const LinkWeights& links_of(CollectiveKind kind, Algorithm algorithm) const;

  /// To be called before anybody asks for CollectiveKind::kSendRecv; `gpus` as the constructor's.
  void find_shift(const Fabric& fabric, std::span<const std::uint32_t> gpus);
  const std::optional<ShiftLoads>& shift() const { return shift_; }

  /// From then on servers make the sums of its all_reduces.
  void find_servers(const Fabric& fabric, const ServerShares& shares) {
    servers_ = find_server_loads(fabric, *this, shares);
  }
  const std::optional<ServerLoads>& servers() const { return servers_; }

  /// The GPUs node by node, ascending inside a node.
  const std::vector<std::vector<std::uint32_t>>& nodes() const { return nodes_; }
  std::vector<std::uint32_t> members() const;         ///< in one list
  std::vector<std::uint32_t> ranks_of_nodes() const;  ///< how many each has
  /// In order of the constructor's `ways`.
  const std::vector<ScheduleLoads>& schedules() const { return schedules_; }
  /// One of them; nullptr where the constructor was not asked for it.
  const ScheduleLoads* schedule(CollectiveKind kind, Algorithm algorithm) const;

 private:
  void place(const Fabric& fabric, std::span<const std::uint32_t> gpus);
  void find_walks(const Fabric& fabric);
  void load_rings(const Fabric& fabric);
  void load_trees(const Fabric& fabric);
  void find_tree_latency(const Fabric& fabric);
  void apply_nccl_conditions(const Fabric& fabric);
  void take_better(GroupGeometry other);
  std::size_t place_of_node(const Fabric& fabric, std::uint32_t gpu) const;

  int num_ranks_ = 0;
  int ranks_per_node_ = 0;
  int num_channels_ = 1;
  int num_rails_ = 1;
  bool has_switch_ = false, is_in_racks_ = false, enables_ll128_ = true, enables_pat_ = false;
  int num_nodes_ = 0;
  std::vector<std::vector<std::uint32_t>> nodes_;  ///< GPUs by node, ascending inside a node
  std::vector<std::vector<std::uint32_t>> rails_;  ///< by node: the first GPU at each NIC in use
  /// By node: the closed walks over its GPUs that rings take in turn.
  std::vector<std::vector<std::vector<std::uint32_t>>> walks_;
  Seconds ring_latency_{}, tree_latency_{};
  Seconds longest_ring_hop_{}, longest_tree_hop_{};
  double intra_bandwidth_ = 0, inter_bandwidth_ = 0, rail_bandwidth_ = 0;
  TreeLoads trees_;
  int halves_per_tree_unit_ = 2;
  float pat_slowdown_ = 1;
  LinkWeights ring_links_, tree_links_, nvls_links_;
  ExchangeLoads exchange_;
  std::vector<ScheduleLoads> schedules_;
  std::optional<ShiftLoads> shift_;
  std::optional<ServerLoads> servers_;
};

}  // namespace stepcast
