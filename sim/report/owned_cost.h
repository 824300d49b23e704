// The cost of training on a cluster that was bought: depreciation, interest, operation and
// electricity, for the time that the job takes.
#pragma once

#include <optional>

#include "sim/predict/result/step_report.h"
#include "sim/topology/switchgear.h"

namespace stepcast {

/// The assumed terms of a purchase for which the user has no offer.
inline constexpr Ownership kUsualOwnership = {.capital = {},
                                              .interest = 0.08,
                                              .years = 4,
                                              .resale = 0.1,
                                              .operation = 0.06,
                                              .power_per_gpu = {},
                                              .electricity_price = {}};

/// Returns the cost of using hardware that was bought for `purchase` for `time`, on the usual terms
/// and with `electricity`.
Dollars cost_of_owning(Dollars purchase, Seconds time, Dollars electricity);

/// Returns the part of the network's power, with the facility's overhead, that predictions and
/// upkeep() omit because the topology does not state it.
Watts unstated_network_power(const Topology& topology, const Switchgear& gear);

/// Returns cost_of_owning() for servers and the network `gear`, which together were bought for
/// `purchase`. `electricity` is that of a prediction, to which the network's is added.
Dollars cost_of_owning_cluster(const Topology& topology, const Switchgear& gear, Dollars purchase,
                               Seconds time, Dollars electricity);

/// Returns the purchase price of a network. If only an hourly price is stated, returns the purchase
/// price that has the same cost per hour.
Dollars network_purchase(const Switchgear& gear);

/// Returns whether the cluster has a purchase price and no rent.
bool is_owned(const Topology& topology);

/// Returns the purchase price for one of the first `num_gpus` GPUs, with its share of their
/// network. Returns 0 unless the cluster is owned.
Dollars purchase_per_owned_gpu(const Topology& topology, std::int64_t num_gpus);

/// Returns the cost of the nodes with the first `num_gpus` GPUs and of their network for one hour,
/// without the electricity that upkeep() reports. Returns 0 unless the cluster is owned.
Dollars owned_hour_of(const Topology& topology, std::int64_t num_gpus);

struct OwnedCost {
  Dollars per_step = {};
  /// The cost of the whole run with its spare nodes; 0 if the run has no length or never finishes.
  Dollars run = {};
  DollarsPerHour per_gpu_hour = {};
};

/// Returns the cost of the job's whole nodes, or nothing unless the scenario's cluster is owned.
std::optional<OwnedCost> owned_cost(const Scenario& scenario, const Report& report);

}  // namespace stepcast
