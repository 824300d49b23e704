// Reads and describes the prices of a topology, with their date, source and range.
#pragma once

#include <string>
#include <vector>

#include "sim/topology/topology.h"

namespace stepcast {

/// These functions read an optional text without line breaks, and the optional "price_valid_on".
std::string read_one_line(Fields& fields, std::string_view key);
std::string read_price_date(Fields& fields);

/// Reads a topology's purchase price, and the date, source and range of its rental price. The
/// caller must already have read `topology.price_per_gpu_hour`.
void read_price_facts(Fields& fields, Topology& topology);

/// Returns the network cost that node_purchase_price is assumed to include: 3,800 USD per 400 Gb/s
/// of NIC bandwidth, which is one such NIC's share of a non-blocking two-level network.
Dollars usual_network_share(const Node& node);

/// Returns the topology's server as a priced item for the bill of materials. Returns nullopt if the
/// price is unknown or the cluster defines several kinds of nodes (node_groups).
std::optional<NetworkPart> server_of(const Topology& topology);

/// Returns the rent in one line: "4.39 USD per GPU hour on 2026-11-28, market 2.69 to 6.16".
std::string rent_summary(const Topology& topology);

/// Returns the mean rental price per GPU hour of the first `num_gpus` GPUs, using the price of each
/// node group. Returns the cluster-wide price if one of these groups has no price.
DollarsPerHour mean_rent(const Topology& topology, std::int64_t num_gpus);

}  // namespace stepcast
