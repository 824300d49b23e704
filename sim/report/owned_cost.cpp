#include "sim/report/owned_cost.h"

#include "sim/predict/result/run_step.h"

namespace stepcast {
namespace {

DollarsPerHour hourly_cost_of_owning(Dollars purchase) {
  Ownership terms = kUsualOwnership;
  terms.capital = purchase;
  terms.gpus_per_node = 1;
  return owned_hour(terms).all();
}

}  // namespace

Dollars cost_of_owning(Dollars purchase, Seconds time, Dollars electricity) {
  return hourly_cost_of_owning(purchase) * time + electricity;
}

Dollars network_purchase(const Switchgear& gear) {
  if (!gear.is_purchase_assumed || gear.price == DollarsPerHour{}) return gear.purchase;
  return Dollars(gear.price / hourly_cost_of_owning(Dollars(1)));
}

Dollars purchase_per_owned_gpu(const Topology& topology, std::int64_t num_gpus) {
  const Dollars server = server_price(topology);
  if (topology.price_per_gpu_hour > DollarsPerHour{} || server == Dollars(0)) return {};
  const std::int64_t nodes = (num_gpus + topology.node.gpus - 1) / topology.node.gpus;
  return (server +
          network_purchase(count_switchgear(topology, num_gpus)) / static_cast<double>(nodes)) /
         static_cast<double>(topology.node.installed_gpus());
}

Dollars owned_hour_of(const Topology& topology, std::int64_t num_gpus) {
  return cost_of_owning(purchase_per_owned_gpu(topology, num_gpus) * static_cast<double>(num_gpus),
                        Seconds(3600), {});
}

std::optional<OwnedCost> owned_cost(const Scenario& scenario, const Report& report) {
  const Dollars per_gpu = purchase_per_owned_gpu(scenario.topology, scenario.num_gpus);
  if (per_gpu == Dollars(0)) return std::nullopt;
  const RunStep step = run_step(scenario, report);
  const Dollars per_node = per_gpu * static_cast<double>(scenario.topology.node.installed_gpus());
  OwnedCost cost{.per_step =
                     cost_of_owning(per_node * step.nodes, step.time, report.electricity_per_step)};
  cost.per_gpu_hour = DollarsPerHour(cost.per_step.value() * 3600 / step.time.value() /
                                     (step.nodes * step.gpus_per_node));
  if (report.run && report.run->ends)
    cost.run =
        cost_of_owning(per_node * (step.nodes + static_cast<double>(scenario.run.spare_nodes)),
                       report.run->time, scenario.topology.electricity_price * report.run->energy);
  return cost;
}

}  // namespace stepcast
