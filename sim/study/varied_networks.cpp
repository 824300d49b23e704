#include "sim/study/varied_networks.h"

#include <algorithm>
#include <charconv>
#include <functional>
#include <map>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/offers/cluster_plans.h"
#include "sim/predict/load/load_scenario.h"

namespace stepcast {
namespace {

constexpr std::string_view kNvlinkDomain = "nvlink_domain";

template <typename T, typename Text = std::identity>
std::string comma_separated(const std::vector<T>& items, Text text_of = {}) {
  std::string list;
  for (const T& item : items) list += (list.empty() ? "" : ", ") + std::invoke(text_of, item);
  return list;
}

/// Returns the path in a scenario that a field's name stands for.
std::string path_of_field(const std::string& name) {
  if (name == "nic_bandwidth") return "topology.node." + name;
  const bool is_of_fabric = is_listed(
      name,
      "oversubscription spine_oversubscription nodes_per_leaf leaves_per_pod routing uplinks "
      "queue_pairs channels_per_peer uplink_efficiency planes");
  return is_of_fabric ? "topology.fabric." + name : name;
}

/// Returns the override that selects a topology, if one of the fields does.
std::vector<std::string> topology_choice(const std::vector<TunedField>& fields,
                                         const TunedValues& values) {
  for (std::size_t f = 0; f < fields.size(); ++f)
    if (fields[f].name == "topology") return {"topology=" + values[f]};
  return {};
}

Topology unvaried_topology(const std::string& scenario, const Library& library,
                           const std::vector<TunedField>& fields, const TunedValues& values) {
  return load_changed_open_scenario(scenario, library, topology_choice(fields, values), 1)
      .scenario.topology;
}

/// Returns the overrides that regroup a topology's GPUs into NVSwitch nodes of `value` GPUs.
std::vector<std::string> nvlink_domain_changes(const Topology& topology, const std::string& value) {
  const Node& node = topology.node;
  const auto refuse = [&](const std::string& rule) {
    return Error(ErrorKind::kUsage, "--vary nvlink_domain=" + value + ": " + rule);
  };
  if (node.intra != IntraNode::kNvswitch || !topology.node_groups.empty() ||
      !topology.data_centers.empty() || node.nics == 0)
    throw refuse("needs one data center of equal nvswitch nodes with NICs, unlike topology \"" +
                 topology.name + "\"; write a topology file for each size");
  const std::int64_t step = node.installed_gpus() / node.installed_nics();
  std::int64_t gpus = 0;
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), gpus);
  if (error != std::errc() || end != value.data() + value.size() || gpus < 1 ||
      gpus > kMostGpusPerNode || gpus % step != 0)
    throw refuse("must be a number of GPUs, and a multiple of the " + counted(step, "GPU") +
                 " that share a NIC");
  const auto fewer = [&](std::int64_t nodes) {
    return std::to_string((nodes * node.installed_gpus() + gpus - 1) / gpus);
  };
  std::vector<std::string> changes = {"topology.node.gpus=" + value,
                                      "topology.node.nics=" + std::to_string(gpus / step),
                                      "topology.num_nodes=" + fewer(topology.num_nodes)};
  const auto scale = [&](const std::string& key, double amount, const std::string& unit) {
    if (amount > 0)
      changes.push_back(
          "topology.node." + key + "=" +
          number_text(
              amount / static_cast<double>(node.installed_gpus()) * static_cast<double>(gpus), 17) +
          " " + unit);
  };
  scale("host_power", node.host_power.value(), "W");
  scale("host_memory", static_cast<double>(node.host_memory.value()), "B");
  scale("host_memory_bandwidth", node.host_memory_bandwidth.value(), "B/s");
  // A leaf keeps its number of ports.
  if (topology.fabric.kind == FabricKind::kFatTree)
    changes.push_back("topology.fabric.nodes_per_leaf=" + fewer(topology.fabric.nodes_per_leaf));
  return changes;
}

void require_network_fields(const std::vector<TunedField>& fields) {
  for (const TunedField& field : fields) {
    if (field.is_range())
      throw Error(ErrorKind::kUsage,
                  "--vary " + field.name + ": list the values, as in " + field.name + "=1,2,4");
    if (field.name != kNvlinkDomain && field.name != "topology" &&
        !path_of_field(field.name).starts_with("topology."))
      throw Error(ErrorKind::kUsage,
                  "--vary " + field.name +
                      ": a search varies only the network: oversubscription, routing, queue_pairs, "
                      "nic_bandwidth, nvlink_domain or a path that starts with \"topology.\"; for "
                      "other fields, use stepcast tune or a study");
  }
}

}  // namespace

std::vector<std::string> varied_changes(const std::string& scenario, const Library& library,
                                        const std::vector<TunedField>& fields,
                                        const TunedValues& values) {
  std::vector<std::string> changes = topology_choice(fields, values);
  for (std::size_t f = 0; f < fields.size(); ++f)
    if (fields[f].name == kNvlinkDomain)
      for (std::string& change :
           nvlink_domain_changes(unvaried_topology(scenario, library, fields, values), values[f]))
        changes.push_back(std::move(change));
  for (std::size_t f = 0; f < fields.size(); ++f)
    if (fields[f].name != kNvlinkDomain && fields[f].name != "topology")
      changes.push_back(path_of_field(fields[f].name) + "=" + values[f]);
  return changes;
}

FabricComparison compare_networks(std::vector<FabricCandidate> candidates,
                                  const std::string& scenario, const Library& library,
                                  const std::vector<TunedField>& fields,
                                  const std::vector<TunedValues>& all, double margin) {
  const bool varies_price = std::ranges::any_of(
      fields, [](const TunedField& field) { return field.name.ends_with("_purchase_price"); });
  std::map<std::vector<std::string>, Topology> unvaried;  // by topology_choice()
  for (std::size_t i = 0; i < all.size(); ++i) {
    FabricCandidate& candidate = candidates[i];
    candidate.name = tuned_text(fields, all[i]);
    candidate.label = comma_separated(all[i]);
    if (!candidate.report) continue;
    const std::vector<std::string> choice = topology_choice(fields, all[i]);
    if (!varies_price && !unvaried.contains(choice))
      unvaried.emplace(choice, unvaried_topology(scenario, library, fields, all[i]));
    candidate.server_price_per_gpu =
        server_price_per_gpu(varies_price ? candidate.topology : unvaried.at(choice));
  }
  return compare_fabrics(std::move(candidates), comma_separated(fields, &TunedField::name), margin);
}

NetworkSearch search_networks(OfferQuestion question, const std::vector<TunedField>& fields,
                              const Library& library) {
  require_network_fields(fields);
  const std::vector<TunedValues> all = all_combinations(fields);
  std::map<std::string, std::vector<std::string>> changes;
  for (const TunedValues& values : all)
    changes[tuned_text(fields, values)] =
        varied_changes(question.scenario, library, fields, values);
  question.load = [&](const std::string& name, std::int64_t gpus) {
    return load_changed_open_scenario(question.scenario, library, changes.at(name), gpus);
  };
  const std::int64_t gpus = question.gpus.empty() ? 0 : question.gpus.front();
  std::vector<ClusterAnswer> answers;
  ClusterPlans clusters(question, library, answers);
  // An invalid value is reported before any search starts.
  for (const TunedValues& values : all) clusters.load(tuned_text(fields, values), gpus);
  for (const TunedValues& values : all) clusters.search(tuned_text(fields, values), gpus);
  std::vector<FabricCandidate> candidates;
  candidates.reserve(all.size());
  for (const TunedValues& values : all)
    candidates.push_back(
        fabric_candidate(answers[clusters.screen(tuned_text(fields, values), gpus)]));
  NetworkSearch result{.comparison = compare_networks(std::move(candidates), question.scenario,
                                                      library, fields, all, question.fabric_margin),
                       .changes = {}};
  const std::string& chosen = result.comparison.fabrics[result.comparison.chosen].candidate.name;
  result.changes = changes.at(chosen);
  for (const std::string& economy : answers[clusters.load(chosen, gpus)].economies)
    result.changes.push_back(economy);
  return result;
}

}  // namespace stepcast
