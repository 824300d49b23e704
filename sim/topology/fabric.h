// Links and routes: what a Topology means for bytes on the move. One host per GPU; every link
// direction is a link of its own; capacities are nominal. What a hop costs in NCCL is the network
// profile's business; a link's latency is the time of flight that comes on top (a WAN, a long
// cable).
#pragma once

#include <compare>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/topology/topology.h"

namespace stepcast {

using LinkId = std::uint32_t;

enum class LinkKind : std::uint8_t {
  kGpuUp,  ///< GPU to NVSwitch (or to its PCIe switch)
  kGpuDown,
  kMesh,     ///< GPU to GPU
  kBoardUp,  ///< GPU to the switch of its row or column of boards
  kBoardDown,
  kHost,    ///< between PCIe switch and CPU, or CPU and CPU
  kSlotUp,  ///< the PCIe slot of a network card, towards the card
  kSlotDown,
  kNicUp,  ///< NIC to the switch that it is plugged into
  kNicDown,
  kLeafUp,  ///< leaf switch to the level above: all uplinks together where traffic is sprayed
  kLeafDown,
  kSpineUp,  ///< the same, of the middle level of three
  kSpineDown,
  kPeer,  ///< between switches of one level
  kWan,   ///< between data centres
};
std::string_view name_of(LinkKind kind);   ///< "gpu_up"
std::string_view label_of(LinkKind kind);  ///< for readers: "GPU to switch"
std::string_view place_of(LinkKind kind);  ///< the same for both directions: "gpu"

struct Link {
  LinkKind kind{};
  BytesPerSec capacity;
  Seconds latency{};
  /// What a flow loads it with is counted in so many parts: one that spreads over several ways
  /// names each link as often as it has parts there.
  std::uint32_t parts = 1;
  /// Bytes per second of a flow that names the link once.
  double rate_of_part() const { return capacity.value() * parts; }
};

/// The cables that one link stands for where switches hash flows onto them (ECMP).
struct HashedCables {
  struct Group {
    BytesPerSec capacity;  ///< of one cable
    std::int64_t count = 0;
    auto operator<=>(const Group&) const = default;
  };
  /// The working cables of each plane that has any, grouped by their capacity.
  std::vector<std::vector<Group>> planes;
  std::int64_t queue_pairs = 1, channels_per_peer = 0;  ///< as in FabricSpec
};

/// A place where links meet.
enum class VertexKind : std::uint8_t {
  kGpu,
  kNodeSwitch,  ///< NVSwitch or PCIe switch inside a node
  kCpu,         ///< a socket, which joins PCIe switches
  kSlot,  ///< PCIe slot of network cards: slot s has 2 s on the host's side, 2 s + 1 behind it
  kNic,
  kLeaf,     ///< switch next to the NICs
  kHub,      ///< no switch: all links between the leaves of a group together
  kSpine,    ///< middle level of three
  kCore,     ///< top level, or the one switch of a cluster without leaves
  kGateway,  ///< where a data centre meets the others
};
struct Vertex {
  VertexKind kind{};
  std::int64_t group = 0;  ///< node, or pod of a switch; 0 where there are no pods
  std::int64_t index = 0;  ///< within the group
  auto operator<=>(const Vertex&) const = default;
};
std::string name_of(const Vertex& vertex);  ///< by its place: "node 3 gpu 5", "pod 0 leaf 3"

/// One direction of a connection. Most are links; some (GPU to its own NIC over PCIe, which NVLink
/// traffic does not share) are never what limits a transfer and have no link.
struct Wire {
  Vertex from, to;
  LinkId link = kNoLink;
  static constexpr LinkId kNoLink = ~LinkId{0};
};

/// GPUs of a node that lie in a grid with links between neighbours, numbered row by row.
struct Grid {
  std::vector<std::int64_t> dims;  ///< the last one is the fastest
  bool wrap = false;               ///< the ends of a row are joined

  std::int64_t stride(std::size_t d) const;
  std::int64_t coordinate(std::int64_t gpu, std::size_t d) const {
    return gpu / stride(d) % dims[d];
  }
  /// Two places side by side have one link, not a second one round the back.
  bool wraps(std::size_t d) const { return wrap && dims[d] > 2; }
};

class NodeWiring;    // shapes/node_shape.h
class SwitchWiring;  // shapes/fabric_shape.h

/// The first `num_gpus` GPUs of a topology, in whole nodes; GPUs are numbered node by node. Cheap
/// to copy but for the link table; safe to read from several threads.
class Fabric {
 public:
  /// Throws Error(kInfeasible) when the topology has fewer GPUs.
  Fabric(const Topology& topology, std::int64_t num_gpus);

  std::int64_t num_gpus() const { return num_gpus_; }
  std::int64_t num_nodes() const { return num_nodes_; }
  std::int64_t gpus_per_node() const { return most_gpus_per_node_; }  ///< of the fullest node
  std::int64_t node_of(std::int64_t gpu) const { return seat_of(gpu).node; }
  /// Returns the index in the cluster of one of the job's nodes.
  std::int64_t place_of(std::int64_t node) const {
    return place_of_node_.empty() ? node : place_of_node_[static_cast<std::size_t>(node)];
  }
  std::int64_t first_gpu_of(std::int64_t node) const;
  const Node& node(std::int64_t node) const { return runs_[run_of_node(node)].node; }
  /// Returns 90 for a node of sm_90 GPUs, and 0 for devices without CUDA.
  int compute_capability(std::int64_t node) const {
    return runs_[run_of_node(node)].compute_capability;
  }
  std::optional<Grid> grid_of(std::int64_t node) const;  ///< nothing where there is a switch
  std::int64_t data_center_of(std::int64_t node) const;  ///< 0 where there is but one
  const std::string& generation() const { return generation_; }  ///< of the first node's GPUs
  const std::vector<Link>& links() const { return links_; }
  /// "node 3 gpu 5"; switches and data centres that have names of the user's go by them.
  std::string name_of(const Vertex& vertex) const;
  /// "node 3 gpu 5 -> node 3 switch 0"; made on demand.
  std::string link_name(LinkId link) const;

  /// Whether alike flows load alike links alike: nothing hashes, and every pair of NICs is joined
  /// in the same way.
  bool spreads_evenly() const { return spreads_evenly_; }
  bool is_non_blocking() const { return is_non_blocking_; }  ///< as its topology is
  /// Returns the cables that a link stands for, or nullptr unless flows are hashed onto several.
  const HashedCables* hashed_cables(LinkId link) const {
    return link < first_switch_link_ || hashed_cables_.empty()
               ? nullptr
               : hashed_cables_[link - first_switch_link_].get();
  }
  bool has_hashed_cables() const { return !hashed_cables_.empty(); }
  /// Whether GPUs plugged into the same switches may go different ways between them.
  bool hashes() const { return hashes_; }
  /// How many draws of the hash tell what to expect; 1 where nothing hashes. Large jobs have many
  /// flows in each, and take long.
  int num_route_draws() const { return !hashes_ ? 1 : num_gpus_ <= 256 ? 21 : 5; }
  bool has_latency() const { return has_latency_; }  ///< of any link
  Seconds latency_of(std::span<const LinkId> path) const;

  /// Appends the links from GPU `from` to GPU `to` in order. Between nodes the path leaves and
  /// enters through the NICs of `from` and `to` themselves, unless the fabric does not join these
  /// two: then it takes another NIC of `from`'s host, or else of `to`'s. Throws Error(kInfeasible)
  /// if that does not help. from == to appends nothing. Where NICs outnumber GPUs, the links
  /// between the nodes are listed stripe by stripe (Link::parts).
  void route(std::int64_t from, std::int64_t to, std::vector<LinkId>& path) const;
  /// Returns the local index of the GPU's NIC, or -1 without NICs.
  std::int64_t nic_of(std::int64_t gpu) const { return seat_of(gpu).nic; }

  /// Returns the first link of a GPU's node. Nodes for which node() returns the same object number
  /// their links alike from there on.
  LinkId first_link_at(std::int64_t gpu) const { return seat_of(gpu).base; }

  /// Where switches may route around busy links: the same fabric with fewer of these detours, down
  /// to one without any, which has none. The loads of a group are those of the fabric that gets
  /// most through. nullptr: there is nothing to choose.
  const Fabric* fewer_detours() const { return fewer_detours_.get(); }

  /// The whole graph, node by node, then the switches; every link stands in exactly one wire.
  std::vector<Wire> wires() const;

 private:
  /// Consecutive nodes that are alike. Links of a node lie together: first the node's own, then up
  /// and down of every slot of NICs that may limit them, and of every NIC.
  struct NodeRun {
    Node node;
    std::shared_ptr<const NodeWiring> wiring;
    std::int64_t first_node = 0, first_gpu = 0;
    LinkId first_link = 0;
    LinkId links_per_node = 0;
    LinkId first_nic_link = 0;  ///< within a node
    int compute_capability = 0;
    LinkId first_slot_link() const {
      return first_nic_link - static_cast<LinkId>(2 * num_slots(node));
    }
  };
  /// A node and its numbers.
  struct Place {
    const NodeRun& run;
    std::int64_t node = 0;
    std::int64_t first_gpu = 0;
    LinkId base = 0;
  };

  /// Where a GPU is. A table of these saves several divisions in every route.
  struct Seat {
    std::uint32_t run = 0, node = 0;
    std::int32_t local = 0, nic = 0;  ///< the indices of the GPU and its NIC within the node
    LinkId base = 0;                  ///< the node's first link
  };

  const Seat& seat_of(std::int64_t gpu) const { return seats_.at(static_cast<std::size_t>(gpu)); }
  void add_seats();
  void add_runs(const std::vector<NodeGroup>& groups);
  void add_links_of_nodes();
  void add_links_between_switches();
  void slow_down_nic(std::int64_t node, std::int64_t nic, double speed);
  void lift_limit(std::string_view level);
  void add_fewer_detours();
  std::size_t run_of_node(std::int64_t node) const;
  Place place_of_node(std::int64_t node) const;
  std::vector<Wire> wires_of_node(std::int64_t node) const;
  std::vector<Wire> wires_between_switches() const;
  std::optional<std::int64_t> nic_reaching(const Seat& gpu, const Seat& peer,
                                           std::int64_t peer_nic) const;
  void take_common_rail(const Seat& from, std::int64_t& from_nic, const Seat& to,
                        std::int64_t& to_nic) const;
  void route_between_nodes(const Seat& from, std::int64_t from_nic, const Seat& to,
                           std::int64_t to_nic, std::vector<LinkId>& path) const;

  std::int64_t num_gpus_ = 0;
  std::int64_t num_nodes_ = 0;  ///< nodes that the GPUs fill or begin
  std::int64_t most_gpus_per_node_ = 0;
  std::string generation_;
  std::vector<std::int64_t> place_of_node_;  ///< see Topology, as which it may be empty
  std::vector<NodeRun> runs_;                ///< one unless the topology has several kinds of nodes
  std::shared_ptr<const SwitchWiring> switches_;
  std::shared_ptr<const Fabric> fewer_detours_;
  LinkId first_switch_link_ = 0;  ///< the links between switches follow the last node
  bool has_latency_ = false;
  bool spreads_evenly_ = true;
  bool is_non_blocking_ = false;
  bool hashes_ = false;
  std::vector<Link> links_;
  /// By link between switches; empty if none of them has hashed cables.
  std::vector<std::shared_ptr<const HashedCables>> hashed_cables_;
  std::vector<Seat> seats_;  ///< by GPU, to the end of the last node
};

/// Returns the bandwidth that one NIC of `node` delivers: less than its line rate over sockets, or
/// without GPUDirect RDMA.
BytesPerSec nic_rate(const Node& node);

/// Returns whether all nodes are equal, and the switches never limit a transfer between them.
bool is_non_blocking(const Topology& topology);

}  // namespace stepcast
