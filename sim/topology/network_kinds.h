// The network technologies that users name, and what each means for a topology.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/topology/topology.h"

namespace stepcast {

struct NetworkKind {
  std::string_view names;  ///< lower-case words, separated by spaces; the first is the usual one
  std::string_view label;
  std::string_view profile;
  /// The queue pairs over which ECMP hashes a connection; 0: adaptive routing.
  std::int64_t queue_pairs;
  std::string_view switches;  ///< selects the catalog's switches, by NetworkPart::network
};

std::span<const NetworkKind> network_kinds();

/// Returns the kind that has `word` among its names, in any case, or null.
const NetworkKind* find_network_kind(const std::string& word);

/// Like find_network_kind(), but throws Error(kUsage) about the command-line flag `flag` if `word`
/// is unknown.
const NetworkKind& network_kind_named(const std::string& word, const std::string& flag);

/// Returns InfiniBand, unless the routing or the network profile of `topology` is Ethernet's.
const NetworkKind& network_kind_of(const Topology& topology);
const NetworkKind& network_kind_of(const std::string& network_profile, bool is_hashed);

/// Returns whether the collectives are NCCL's, which has a profile for each kind of network.
bool has_nccl_profile(const Topology& topology);

/// Returns false for the profiles of interconnects whose switches the catalog lacks: EFA,
/// Slingshot, Omni-Path and TCP.
bool has_catalog_switches(const std::string& network_profile);

/// Returns the overrides of a scenario that give its `topology` a network of this kind, with the
/// same speed and shape. Throws Error(kUnsupported) if its collectives have no such profile.
std::vector<std::string> network_changes(const NetworkKind& kind, const Topology& topology);

}  // namespace stepcast
