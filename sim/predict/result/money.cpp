#include "sim/predict/result/money.h"

#include <algorithm>

#include "sim/cost/cost_model.h"
#include "sim/predict/result/run_step.h"
#include "sim/run/offer.h"
#include "sim/scenario/rank_placement.h"
#include "sim/workload/uncertain_tokens.h"

namespace stepcast {
namespace {

/// The fraction of its power limit that a GPU draws while kernels run. Large GEMMs reach the limit,
/// and memory-bound kernels reach 80 % of it. The source is power measured on H200 and B200 over
/// long kernel loops, from published GEMM and attention benchmark tables.
constexpr double kBusyPower = 0.9;

/// Returns the total host power of the nodes that `ranks_left` ranks occupy. Like the rent, the
/// power of a partly used node is prorated by the fraction of its GPUs in use.
Watts host_power(const Topology& topology, std::int64_t ranks_left) {
  Watts power{};
  for (const NodeGroup& group : topology.groups_for(ranks_left)) {
    const std::int64_t here = std::min(ranks_left, group.num_nodes * group.node.gpus);
    ranks_left -= here;
    const std::int64_t gpus = topology.gpus_of(group.node);
    const std::int64_t whole_nodes = here / group.node.gpus;
    // Ranks that share GPUs are assigned round-robin, so a partly filled node uses one GPU per rank
    // until all are in use.
    const std::int64_t in_part = std::min(here % group.node.gpus, gpus);
    power += group.node.host_power * (static_cast<double>(whole_nodes) +
                                      static_cast<double>(in_part) / static_cast<double>(gpus));
  }
  return power;
}

Watts average_power(const Scenario& scenario, Seconds step_time,
                    const std::vector<DeviceUse>& devices) {
  const Watts hosts = host_power(scenario.topology, scenario.num_gpus);
  const std::int64_t idle = idle_gpus(scenario);
  Watts all_gpus = scenario.topology.device.idle_power * static_cast<double>(idle);
  for (std::uint32_t d = 0; d < devices.size(); ++d) {
    const Device& device = device_of(scenario, d);
    const double busy = devices[d].compute / step_time;
    const Watts drawn =
        std::min(device.power_limit * kBusyPower, power_limit_of(device, stack_on(scenario, d)));
    const Watts gpu = device.idle_power + (drawn - device.idle_power) * busy;
    all_gpus += gpu * static_cast<double>(devices[d].gpus);
  }
  const Watts network =
      scenario.network_power_per_gpu * static_cast<double>(scenario.num_gpus + idle);
  return (all_gpus + hosts + network) * scenario.topology.power_usage_effectiveness;
}

}  // namespace

Joules energy_of_step(const Scenario& scenario, Seconds step_time,
                      const std::vector<DeviceUse>& devices) {
  return average_power(scenario, step_time, devices) * step_time;
}

DollarsPerHour billed_network_price(const Scenario& scenario) {
  const bool has_rent = scenario.topology.price_per_gpu_hour > DollarsPerHour{};
  return has_rent && !scenario.own_rent ? scenario.network_price_per_gpu : DollarsPerHour{};
}

Bill bill_of_job(const Scenario& scenario, const Report& report,
                 const std::optional<Ownership>& ownership) {
  RunStep step = run_step(scenario, report);
  RunSettings settings = scenario.run;
  if (!settings.has_length()) settings.tokens = step.tokens = 1;
  Offer offer = scenario.rental_terms ? *scenario.rental_terms : Offer{};
  offer.price = scenario.topology.price_per_gpu_hour + billed_network_price(scenario);
  offer.ownership = ownership;
  return bill_of(offer, settings, step, scenario.topology.electricity_price,
                 scenario.topology.power_usage_effectiveness,
                 run_data(settings.kept, report.facts->checkpoint_bytes));
}

void add_money(const Scenario& scenario, Report& report) {
  const Topology& topology = scenario.topology;
  report.idle_gpus = idle_gpus(scenario);
  const double gpus = static_cast<double>(num_gpus(report) + report.idle_gpus);
  const double places = static_cast<double>(scenario.num_gpus + report.idle_gpus);
  report.average_power = average_power(scenario, report.step_time, report.devices);
  report.energy_per_step = report.average_power * report.expected_step_time;
  report.electricity_per_step = topology.electricity_price * report.energy_per_step;
  report.rent_per_step = topology.price_per_gpu_hour * report.expected_step_time * gpus;
  report.network_per_step = scenario.network_price_per_gpu * places * report.expected_step_time;
  if (!scenario.run.has_length()) return;
  // Loading a capture checks this too, but --tokens sets the length afterwards.
  if (const Note* doubt = doubt_about_tokens(*report.facts); doubt && scenario.run.tokens > 0)
    throw Error(ErrorKind::kInput, {{.file = scenario.file, .message = doubt->text}});
  for (const Note& note : std::exchange(report.notes, {}))
    if (note.code == kUnmetTermsCode)
      std::erase(report.warnings, note.text);
    else
      report.notes.push_back(note);
  const Bill bill = bill_of_job(scenario, report);
  report.run = bill.run;
  // The report lists the network apart from the rent.
  report.run->rent = bill.money;
  report.run->network = scenario.network_price_per_gpu * places * bill.run.time;
  if (!bill.run.ends) return;
  if (const DollarsPerHour network = billed_network_price(scenario); network > DollarsPerHour{}) {
    report.run->network = Dollars(network.value() * bill.gpus * bill.paid_hours);
    report.run->rent -= report.run->network;
  }
  if (const std::string why = scenario.rental_terms ? refusal(*scenario.rental_terms, bill) : "";
      !why.empty())
    report.add_note(warning_note(kUnmetTermsCode, "the rental of prices.terms " + why));
}

}  // namespace stepcast
