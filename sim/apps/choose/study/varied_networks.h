// Compares the networks that result from varying fields of a scenario's topology.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/choose/offers/fabric_choice.h"
#include "sim/apps/choose/study/resizing/network_edit.h"
#include "sim/apps/choose/study/tuned_fields.h"

namespace stepcast {

inline constexpr std::string_view kNetworkField = "network";

/// A scenario whose fields are varied.
struct VariedScenario {
  std::string scenario;           ///< a name, a path or JSON text
  std::vector<std::string> sets;  ///< the user's overrides, which `scenario` already includes
  std::int64_t num_gpus = 0;      ///< the number of GPUs; 0 keeps the scenario's number
};

/// Expands a short field name, such as "rails", to its full path in a scenario.
std::string network_field_path(const std::string& name);

/// Returns whether `field` is the topology or a part of it, under any name.
bool is_network_field(const TunedField& field);

/// Converts a command-line value to scenario syntax: the oversubscription "2:1" becomes "2", and
/// the NIC bandwidth "400G" becomes "400 Gb/s".
std::string network_field_value(const std::string& field, const std::string& value);

/// Returns the scenario overrides that set `fields` to `values` and resize the network to match
/// (resizing/resizing.h). Throws the errors of resize_network(). A field's name is one of:
/// - a path in the scenario;
/// - a short name for a topology field, such as "oversubscription" or "nic_bandwidth";
/// - "network", whose value is a technology (topology/network_kinds.h) with an optional "=PRICE";
/// - "nvlink_domain", the number of GPUs per node.
VariedNetwork varied_network(const VariedScenario& varied, const Library& library,
                             const std::vector<TunedField>& fields, const TunedValues& values);

/// Prices and ranks the candidate networks with compare_fabrics(). `candidates[i]` was built by
/// setting `fields` to the values `all[i]`, and is named after those values. `margin` is the
/// fraction by which the chosen network may be slower than the fastest.
FabricComparison compare_networks(std::vector<FabricCandidate> candidates,
                                  const std::vector<TunedField>& fields,
                                  const std::vector<TunedValues>& all,
                                  std::optional<double> margin);

}  // namespace stepcast
