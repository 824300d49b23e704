// Reads and describes the prices of a topology, with their date, source and range.
#pragma once

#include <string>
#include <vector>

#include "sim/topology/topology.h"

namespace stepcast {

/// Reads the date, source and range of a topology's rent, and its purchase price. The rent itself
/// must have been read already.
void read_price_facts(Fields& fields, Topology& topology);

/// Returns what node_purchase_price includes for the network: 3,800 USD for each NIC of 400 Gb/s,
/// which is its share of a non-blocking two-level network.
Dollars usual_network_share(const Node& node);

/// Returns a node as a part with its price, or nothing if that is unknown or nodes differ.
std::optional<NetworkPart> server_of(const Topology& topology);

/// Returns the rent in one line: "4.39 USD per GPU hour on 2026-11-28, market 2.69 to 6.16".
std::string rent_summary(const Topology& topology);

/// Returns the mean of the groups' own rents over the first `num_gpus` GPUs, or the cluster's rent
/// if the groups have none.
DollarsPerHour mean_rent(const Topology& topology, std::int64_t num_gpus);

}  // namespace stepcast
