// The cluster that a network is designed for.
#pragma once

#include <cstdint>
#include <string>

#include "sim/design/network_design.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Generates variants of the user's topology with different networks. Each variant is the JSON text
/// of a complete topology file that does not inherit through `like`. File paths in the user's
/// topology are copied unchanged.
class DesignSite {
 public:
  /// `topology` is the name of a built-in topology, or JSON text. Throws Error(kUnsupported) unless
  /// it describes a single data center with identical nodes, and Error(kInput) if the nodes have no
  /// NICs.
  DesignSite(const std::string& topology, const Library& library);

  /// Returns the topology as the user gave it, with its own number of nodes.
  const Topology& own() const { return own_; }

  /// Returns a topology of `nodes` nodes with the user's own fabric, without its faults.
  std::string own_text(std::int64_t nodes) const;
  /// Returns a topology of `nodes` nodes on one ideal switch, with the network profile of `offer`.
  std::string ideal_text(std::int64_t nodes, const SwitchOffer& offer) const;
  /// Returns a topology of `nodes` nodes with the network `design`. A tier of cables is copper only
  /// if it is copper in the user's topology, and spans no more nodes than it does there.
  std::string text(std::int64_t nodes, const NetworkDesign& design) const;

  /// Returns how many nodes copper cables can connect to one leaf switch, which may be 0.
  std::int64_t copper_leaf_nodes() const { return copper_nodes(CableRun::kNic); }

 private:
  /// JSON texts that replace members of the user's topology. An empty text keeps the member.
  struct Replaced {
    std::string description{}, fabric{}, hardware{}, profile{};
  };
  std::string text_with(std::int64_t nodes, const Replaced& replaced) const;
  std::string hardware_text(std::int64_t nodes, const NetworkDesign& design) const;
  bool is_copper(CableRun run, const FabricSpec& fabric) const;
  std::int64_t copper_nodes(CableRun run) const;

  JsonValue file_;
  Topology own_;
};

}  // namespace stepcast
