// The cluster that a network is designed for.
#pragma once

#include <cstdint>
#include <string>

#include "sim/apps/choose/design/network_design.h"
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

  /// Returns the topology as the user gave it, with the number of nodes unchanged.
  const Topology& own() const { return own_; }

  /// Returns the JSON text of the user's topology, resized to `nodes` nodes and without its
  /// configured network faults.
  std::string own_text(std::int64_t nodes) const;
  /// Returns the JSON text of a topology in which one ideal switch connects `nodes` nodes. The
  /// topology uses the network calibration profile of `offer`.
  std::string ideal_text(std::int64_t nodes, const SwitchOffer& offer) const;
  /// Returns the JSON text of a topology of `nodes` nodes with the network `design`. A network tier
  /// gets copper cables only if the same tier of the user's topology has copper cables that span at
  /// least as many nodes.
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
