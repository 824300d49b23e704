// The leaves of a fabric: which NICs they serve, and their uplinks. All uplinks of a switch, in all
// planes, are one link. Its capacity is the sum of the working cables, and with hashed routing it
// lists them.
#pragma once

#include "sim/topology/shapes/fabric_shape.h"

namespace stepcast {

/// Which leaf or router each NIC is plugged into. The NICs of a rail fill its leaves in the order
/// of their nodes. Leaf i of rail r has the number i * rails() + r.
class LeafMap {
 public:
  /// A node has at most `nics` NICs.
  LeafMap(const FabricSpec& fabric, std::int64_t nics);

  std::int64_t rails() const { return rails_; }
  std::int64_t nics_per_rail() const { return per_rail_; }  ///< within one node
  std::int64_t nics_per_leaf() const { return per_leaf_; }
  std::int64_t count_leaves(std::int64_t nodes) const {
    return ((nodes * per_rail_ - 1) / per_leaf_ + 1) * rails_;
  }
  std::int64_t leaf_of(NicPort port) const {
    // Every route lookup runs these divisions, which are several times as fast with 32 bits.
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
/// Returns whether its leaves or routers have uplinks that can fail one by one.
bool has_uplinks(const FabricSpec& fabric);

/// Reads the size of a leaf from `nodes_key` or `nics_key`. If neither is given, the size stays 0,
/// and read_fabric() chooses the largest that fits the switch.
void read_leaf_size(Fields& fields, std::string_view nodes_key, std::string_view nics_key,
                    std::int64_t& nodes, std::int64_t& nics);
/// Reads the fields of leaves and their uplinks, without those of routing.
void read_leaves(Fields& fields, FabricSpec& fabric);
/// Reads the fields of read_leaves(), and the others that all Clos fabrics share.
void read_leaf_spine(Fields& fields, FabricSpec& fabric);
void read_rails(Fields& fields, FabricSpec& fabric);
inline constexpr NumberRange kOversubscription{.min = 0.01, .max = 1000};
inline constexpr std::int64_t kMaxUplinks = 4096;

/// Returns the pod whose spines a leaf is connected to. The rails of a rail-only fabric are pods.
std::int64_t pod_of_leaf(const FabricSpec& fabric, std::int64_t nics, std::int64_t leaf);
/// Returns the uplinks of one leaf in one plane, where a node has `nics` NICs.
std::int64_t uplinks_per_leaf(const FabricSpec& fabric, std::int64_t nics);

/// Returns the speed of each uplink of a leaf in one plane, as a fraction of the nominal speed.
/// Uplink i leads to spine i of the leaf's pod.
std::vector<double> uplink_speeds(const FabricSpec& fabric, std::int64_t nics, std::int64_t leaf,
                                  std::int64_t plane);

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
