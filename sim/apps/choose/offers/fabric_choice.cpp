#include "sim/apps/choose/offers/fabric_choice.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "sim/apps/choose/search/search.h"
#include "sim/report/owned_cost.h"
#include "sim/topology/network_kinds.h"
#include "sim/topology/parts/parts_list.h"

namespace stepcast {
namespace {

Dollars known_server_price(const FabricCandidate& candidate,
                           const std::vector<FabricCandidate>& all) {
  if (candidate.server_price_per_gpu > Dollars(0)) return candidate.server_price_per_gpu;
  for (const FabricCandidate& other : all)
    if (other.server_price_per_gpu > Dollars(0) &&
        other.topology.device.name == candidate.topology.device.name)
      return other.server_price_per_gpu;
  return Dollars(0);
}

Seconds time_per_trillion_tokens(const Report& report) {
  return report.expected_step_time * report.steps_per_trillion_tokens;
}

bool have_different_gpus(const std::vector<FabricCandidate>& candidates) {
  std::set<std::string> devices;
  for (const FabricCandidate& candidate : candidates)
    if (candidate.report) devices.insert(candidate.topology.device.name);
  return devices.size() > 1;
}

bool have_same_network(const Topology& a, const Topology& b) {
  return a.fabric == b.fabric && a.data_centers == b.data_centers && a.hardware == b.hardware &&
         &network_kind_of(a) == &network_kind_of(b) && a.node.gpus == b.node.gpus &&
         a.node.nics == b.node.nics && a.node.idle_gpus == b.node.idle_gpus &&
         a.node.nic_bandwidth == b.node.nic_bandwidth;
}

}  // namespace

Dollars server_price_per_gpu(const Topology& topology) {
  return server_price(topology) / static_cast<double>(topology.node.installed_gpus());
}

PricedFabric priced_fabric(FabricCandidate candidate) {
  PricedFabric fabric{.candidate = std::move(candidate)};
  const FabricCandidate& of = fabric.candidate;
  if (!of.report) return fabric;
  const PartsList parts = list_parts(of.topology, of.num_gpus);
  fabric.gear = totals_of(parts, of.topology.hardware);
  fabric.notes_on_parts = parts.notes;
  fabric.network_price = of.quoted_price.value_or(network_purchase(fabric.gear));
  if (!of.quoted_price && fabric.network_price == fabric.gear.purchase)
    for (const PartsLine& line : parts.lines)
      fabric.price_origins.emplace(line.part.origin, line.part.type);
  fabric.server_price =
      of.server_price_per_gpu *
      static_cast<double>(of.report->num_nodes * of.topology.node.installed_gpus());
  if (fabric.server_price > Dollars(0))
    fabric.owned_cost = cost_of_owning_cluster(
        of.topology, fabric.gear, fabric.server_price + fabric.network_price,
        time_per_trillion_tokens(*of.report),
        of.report->electricity_per_step * of.report->steps_per_trillion_tokens);
  return fabric;
}

bool are_clusters_to_buy(const std::vector<FabricCandidate>& candidates) {
  return have_different_gpus(candidates) &&
         std::ranges::any_of(candidates, [](const FabricCandidate& candidate) {
           return candidate.report && candidate.report->num_nodes > 1 &&
                  candidate.server_price_per_gpu > Dollars(0);
         });
}

bool differ_in_network_alone(const std::vector<FabricCandidate>& candidates) {
  const FabricCandidate* first = nullptr;
  bool differ = false, has_network = false;
  for (const FabricCandidate& candidate : candidates) {
    if (!candidate.report) continue;
    if (first == nullptr) first = &candidate;
    if (candidate.num_gpus != first->num_gpus ||
        candidate.topology.device.name != first->topology.device.name)
      return false;
    differ |= !have_same_network(candidate.topology, first->topology);
    has_network |= candidate.report->num_nodes > 1;
  }
  return differ && has_network;
}

FabricComparison compare_fabrics(std::vector<FabricCandidate> candidates, std::string heading,
                                 std::optional<double> within) {
  FabricComparison comparison{
      .heading = std::move(heading), .within = within.value_or(kSearchMargin), .fabrics = {}};
  comparison.has_different_gpus = have_different_gpus(candidates);
  std::vector<PricedFabric>& fabrics = comparison.fabrics;
  for (FabricCandidate& candidate : candidates)
    candidate.server_price_per_gpu = known_server_price(candidate, candidates);
  for (FabricCandidate& candidate : candidates)
    fabrics.push_back(priced_fabric(std::move(candidate)));
  for (std::size_t i = 0; i < fabrics.size(); ++i)
    if (fabrics[i].candidate.report) comparison.ranking.push_back(i);
  if (comparison.ranking.empty())
    throw Error(ErrorKind::kInfeasible, "none of the networks can run the job; with " +
                                            fabrics.front().candidate.name + ": " +
                                            fabrics.front().candidate.refused);
  const auto time = [&](std::size_t i) {
    return time_per_trillion_tokens(*fabrics[i].candidate.report);
  };
  comparison.fastest = std::ranges::min(comparison.ranking, {}, time);
  for (const std::size_t i : comparison.ranking)
    fabrics[i].relative_time = time(i) / time(comparison.fastest);
  const std::size_t cheapest = std::ranges::min(
      comparison.ranking, {}, [&](std::size_t i) { return fabrics[i].owned_cost; });
  if (fabrics[cheapest].owned_cost > Dollars(0)) comparison.cheapest_tokens = cheapest;
  comparison.limits_time = within || !comparison.cheapest_tokens;
  std::ranges::stable_sort(comparison.ranking, {}, [&](std::size_t i) {
    return std::tuple(comparison.is_too_slow(fabrics[i]), !fabrics[i].gear.warnings.empty(),
                      comparison.cheapest_tokens ? fabrics[i].owned_cost : fabrics[i].network_price,
                      fabrics[i].relative_time);
  });
  comparison.chosen = comparison.ranking.front();
  return comparison;
}

}  // namespace stepcast
