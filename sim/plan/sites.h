// Settings for training across sites (groups of data-parallel replicas). Within a site, gradients
// are reduced in every step, as in ordinary data parallelism. Between sites there is less
// communication: they average only periodically (local SGD, DiLoCo) or only with a few neighbors
// (gossip).
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

struct BetweenSites {
  enum class Pattern : std::uint8_t {
    kAllReduce,  ///< an all-reduce averages over all sites
    kGossip,     ///< each site averages with its neighbors in `graph`
    kServers,    ///< sites exchange asynchronously via parameter servers (replica_plan.h)
  };
  enum class Exchange : std::uint8_t {
    kWeights,        ///< sites average their weights
    kWeightChanges,  ///< an outer optimizer steps along the average weight change
    kGradients,      ///< sites average their gradients before the optimizer step
  };
  /// The data type in which values are sent between groups of replicas (sites). Accumulation is in
  /// fp32.
  enum class Wire : std::uint8_t { kFp32, kBf16, kFp16, kInt8 };
  enum class Optimizer : std::uint8_t { kNesterov, kSgd };

  Pattern pattern = Pattern::kAllReduce;
  std::string graph = "one_peer_exponential";  ///< gossip topology (gossip_graphs.cpp)
  /// A custom gossip topology that replaces `graph`. For each successive exchange, it lists the
  /// peers of a site (a group of replicas) as offsets from that site's index.
  std::vector<std::vector<std::int64_t>> distances = {};
  std::int64_t period = 1;  ///< the number of training steps between exchanges
  std::int64_t delay = 0;   ///< the number of steps between sending an update and applying it
  /// With kAllReduce: the number of fragments into which the weights are split (Streaming DiLoCo).
  /// Their exchanges are evenly spaced within a period.
  std::int64_t fragments = 1;
  Exchange exchange = Exchange::kWeights;
  Wire wire = Wire::kFp32;
  /// The outer optimizer, which applies the averaged weight deltas (Exchange::kWeightChanges). The
  /// defaults are DiLoCo's (Douillard et al. 2023, section 3).
  Optimizer optimizer = Optimizer::kNesterov;
  double learning_rate = 0.7, momentum = 0.9;
  /// The first training step in which groups of replicas (sites) train independently. Earlier steps
  /// all-reduce their gradients over all groups (post-local SGD).
  std::int64_t from_step = 0;
  /// Whether each group of replicas (site) trains one task of a multi-task model. The shared layers
  /// are averaged, and the task heads stay local.
  bool own_tasks = false;

  bool touches_gradients() const { return exchange == Exchange::kGradients || from_step > 1; }
};

/// Returns a summary of how groups of replicas (sites) synchronize, such as "all_reduce every 500
/// steps" or "gossip (ring)".
std::string to_text(const BetweenSites& rule);
/// Returns the name of a communication data type in a plan's JSON, such as "bf16".
std::string_view name_of(BetweenSites::Wire wire);

/// Named presets for published methods of synchronizing sites (groups of replicas), such as DiLoCo.
/// Each preset provides default values for BetweenSites.
struct SiteMethod {
  std::string_view name;
  BetweenSites rule;
  std::string_view description;
};

std::span<const SiteMethod> site_method_table();

}  // namespace stepcast
