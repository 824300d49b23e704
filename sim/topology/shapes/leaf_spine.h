// Maps NICs to leaf switches, and builds the switches' uplinks. All uplinks of a switch, in all
// planes, are simulated as one link whose capacity is the sum of the working cables. With ECMP
// (hashed) routing, that link also records its individual cables.
#pragma once

#include "sim/topology/shapes/fabric_shape.h"

namespace stepcast {

/// Maps each NIC to the leaf switch or router that it is plugged into. Within a rail, the NICs fill
/// one leaf after another, in node order. Leaf i of rail r has the number i * rails() + r.
class LeafMap {
 public:
  /// `nics` is the maximum number of NICs per node.
  LeafMap(const FabricSpec& fabric, std::int64_t nics);

  std::int64_t rails() const { return rails_; }
  /// Returns the number of NICs that one node has on each rail.
  std::int64_t nics_per_rail() const { return per_rail_; }
  std::int64_t nics_per_leaf() const { return per_leaf_; }
  std::int64_t count_leaves(std::int64_t nodes) const {
    return ((nodes * per_rail_ - 1) / per_leaf_ + 1) * rails_;
  }
  std::int64_t leaf_of(NicPort port) const {
    // Use 32-bit operands: every route lookup runs these divisions, and 64-bit division is several
    // times slower.
    const auto node = static_cast<std::uint32_t>(port.node);
    const auto nic = static_cast<std::uint32_t>(port.nic);
    if (per_rail_ == 1) return std::int64_t{node / per_leaf_} * rails_ + nic;
    return std::int64_t{(node * per_rail_ + nic / rails_) / per_leaf_} * rails_ + nic % rails_;
  }
  /// Returns the NICs of a leaf, in a cluster with enough nodes to fill it.
  std::vector<NicPort> nics_of(std::int64_t leaf) const;

 private:
  std::uint32_t nics_, rails_, per_rail_, per_leaf_;
};

/// Returns whether the fabric has leaves with uplinks to spines.
bool has_leaves_and_spines(const FabricSpec& fabric);
/// Returns whether the fabric's leaves or routers have uplinks that can fail individually.
bool has_uplinks(const FabricSpec& fabric);

/// Reads the number of nodes (`nodes_key`) or NICs (`nics_key`) per leaf switch. If neither is
/// given, both outputs are 0, and read_fabric() later chooses the largest size that fits the
/// switch.
void read_leaf_size(Fields& fields, std::string_view nodes_key, std::string_view nics_key,
                    std::int64_t& nodes, std::int64_t& nics);
/// Reads the leaf size, the oversubscription, the uplinks and the number of spines.
void read_leaves(Fields& fields, FabricSpec& fabric);
/// Reads the fields that all Clos fabrics share: the fields of read_leaves(), the routing settings
/// and the number of planes.
void read_leaf_spine(Fields& fields, FabricSpec& fabric);
void read_rails(Fields& fields, FabricSpec& fabric);
inline constexpr NumberRange kOversubscription{.min = 0.01, .max = 1000};
inline constexpr std::int64_t kMaxUplinks = 4096;

/// Returns the index of the pod that contains `leaf`. In a rail-only fabric, each rail counts as
/// one pod.
std::int64_t pod_of_leaf(const FabricSpec& fabric, std::int64_t nics, std::int64_t leaf);
/// Returns the number of uplinks of one leaf in one plane. `nics` is the number of NICs per node.
std::int64_t uplinks_per_leaf(const FabricSpec& fabric, std::int64_t nics);

/// Returns the speed of each uplink of a leaf in one plane, as a fraction of the nominal speed.
/// Uplink i leads to spine i of the leaf's pod.
std::vector<double> uplink_speeds(const FabricSpec& fabric, std::int64_t nics, std::int64_t leaf,
                                  std::int64_t plane);

/// Returns the fraction of its global bandwidth that faults leave to a group of a dragonfly. The
/// global cables are divided evenly among the group's routers, or its spines in a dragonfly+.
double global_speed(const FabricSpec& fabric, std::int64_t nics, std::int64_t group);

/// Appends the link from a leaf to the level above, and the link back. `nominal` is the capacity of
/// its uplinks without faults.
void add_leaf_uplinks(const FabricSpec& fabric, std::int64_t nics, std::int64_t leaf, Vertex low,
                      Vertex high, BytesPerSec nominal, std::vector<Cable>& cables);
/// Appends the link from the spines of a pod to the core, and the link back. Each spine has cables
/// of the same speed as a leaf's uplinks, and enough of them for its share of the capacity
/// `nominal`.
void add_pod_uplinks(const FabricSpec& fabric, std::int64_t nics, std::int64_t pod, Vertex low,
                     Vertex high, BytesPerSec nominal, std::vector<Cable>& cables);

}  // namespace stepcast
