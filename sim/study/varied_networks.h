// Compares the networks that result from varying fields of a scenario's topology.
#pragma once

#include <string>
#include <vector>

#include "sim/offers/compare_offers.h"
#include "sim/study/resizing/network_edit.h"
#include "sim/study/tuned_fields.h"

namespace stepcast {

/// A scenario whose fields are varied.
struct VariedScenario {
  std::string scenario;           ///< a name, a path or JSON text
  std::vector<std::string> sets;  ///< the user's overrides, which `scenario` already includes
  std::int64_t num_gpus = 0;      ///< replaces the scenario's unless it is 0
};

/// Returns the overrides that give the fields these values, and resize the network to suit them
/// (resizing/resizing.h). Besides the paths of a scenario, a field may be a key of a fabric such as
/// "oversubscription", or "nic_bandwidth", or "network" with a kind (topology/network_kinds.h) and
/// perhaps "=" and its price, or "nvlink_domain": the GPUs of a node. Throws the errors of
/// resize_network().
VariedNetwork varied_network(const VariedScenario& varied, const Library& library,
                             const std::vector<TunedField>& fields, const TunedValues& values);

/// Compares networks as compare_fabrics() does, where `candidates[i]` results from the values
/// `all[i]`. Names each candidate after its values.
FabricComparison compare_networks(std::vector<FabricCandidate> candidates,
                                  const std::vector<TunedField>& fields,
                                  const std::vector<TunedValues>& all,
                                  std::optional<double> margin);

struct NetworkSearch {
  FabricComparison comparison;
  /// For each network: its overrides, followed by the settings that its best plan adds to the
  /// scenario.
  std::vector<std::vector<std::string>> changes;
};

/// Finds the best plan on the network of each combination of values, and compares the networks.
/// Every network also tries the others' best plans, so that the search's estimates favor none.
/// Kinds of network are also simulated with a failed uplink. The offers and limits of `question`
/// are ignored, and it has at most one GPU count. Throws Error(kUsage) for a range or a field
/// outside the topology. `sets` are as in VariedScenario.
NetworkSearch search_networks(OfferQuestion question, const std::vector<TunedField>& fields,
                              const Library& library, const std::vector<std::string>& sets = {});

}  // namespace stepcast
