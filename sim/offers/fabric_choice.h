// Compares networks by step time and price, as their owner would: a slower network is cheaper to
// buy, but keeps the servers busy for longer. The servers may have different GPUs.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/note.h"
#include "sim/predict/result/step_report.h"
#include "sim/topology/switchgear.h"

namespace stepcast {

struct Scenario;

/// One network, and the step that was predicted on it.
struct FabricCandidate {
  /// The network's identifier, such as its varied settings: "oversubscription=2, routing=hashed".
  std::string name;
  std::string label;         ///< the name for display: "2:1, ECMP"
  std::string refused = {};  ///< why there is no report; the members below are then not set
  Topology topology = {};
  std::int64_t num_gpus = 0;
  Plan plan = {};
  std::optional<Report> report = {};
  /// The scenario that `report` predicts, with its plan. The page simulates that of the chosen
  /// network again, for the time that each level loses; without it, the picture has no colors.
  std::shared_ptr<const Scenario> scenario = {};
  Dollars server_price_per_gpu = {};         ///< without the network; 0 if it is unknown
  std::optional<Dollars> quoted_price = {};  ///< replaces the price of its switches and optics
  /// The factor by which one failed uplink lengthens the step, if that was simulated.
  std::optional<double> failed_uplink = {};
  std::vector<std::string> changes = {};  ///< the overrides that give a scenario this network
  /// Side effects of `changes` on other fields, as clauses in lower case without a final period.
  std::vector<Note> notes = {};
};

/// Returns server_price() for one GPU of the topology's first node.
Dollars server_price_per_gpu(const Topology& topology);

struct PricedFabric {
  FabricCandidate candidate;
  Switchgear gear = {};  ///< the switches and optics of the job's nodes
  /// Purchase prices. `server_price` is 0 if it is unknown.
  Dollars network_price = {}, server_price = {};
  double relative_time = 0;  ///< time per token over the fastest network's
  /// Depreciation, interest, operation and electricity for 10^12 tokens, on the terms
  /// kUsualOwnership; 0 without a server price.
  Dollars owned_cost = {};
  /// The origin of each part type's price in `network_price`. It is empty if that price is not a
  /// sum of parts, as with a quote.
  std::set<std::pair<PriceOrigin, PartType>> price_origins = {};
};

/// Returns the candidate with its prices and its owned cost, but without a `relative_time`.
PricedFabric priced_fabric(FabricCandidate candidate);

struct FabricComparison {
  std::string heading;  ///< the varied fields: "oversubscription, routing"
  double within = 0;
  bool limits_time = false;  ///< Only a network within `within` of the fastest may be chosen.
  std::vector<PricedFabric> fabrics;  ///< in the order of the candidates
  std::size_t fastest = 0;
  /// The indices of the networks with a report, the best first: by owned cost per token or, if that
  /// is unknown, by price. Those that cannot be built as described follow the others, and those
  /// beyond a limit on the time are last.
  std::vector<std::size_t> ranking = {};
  std::size_t chosen = 0;                           ///< the first of `ranking`
  std::optional<std::size_t> cheapest_tokens = {};  ///< the lowest owned cost, if all are known
  bool has_different_gpus = false;

  bool is_too_slow(const PricedFabric& fabric) const {
    return limits_time && fabric.relative_time > 1 + within;
  }
};

/// Returns whether the candidates with a report run on the same number of the same GPUs, on several
/// nodes, and do not all have the same network.
bool differ_in_network_alone(const std::vector<FabricCandidate>& candidates);

/// Returns whether the candidates with a report do not all have the same GPU, and one of them has
/// several nodes and a server price.
bool are_clusters_to_buy(const std::vector<FabricCandidate>& candidates);

/// Prices the candidates and chooses among them. A candidate without a server price takes that of
/// the first one with the same GPU. Throws Error(kInfeasible) if none has a report. Without server
/// prices, `within` is 5 % unless it is given.
FabricComparison compare_fabrics(std::vector<FabricCandidate> candidates, std::string heading,
                                 std::optional<double> within);

}  // namespace stepcast
