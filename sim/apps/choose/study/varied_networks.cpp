#include "sim/apps/choose/study/varied_networks.h"

#include <algorithm>
#include <functional>
#include <limits>
#include <map>
#include <set>
#include <utility>

#include "sim/apps/choose/offers/cluster_plans.h"
#include "sim/apps/choose/search/training_changes.h"
#include "sim/apps/choose/stragglers/slow_part.h"
#include "sim/apps/choose/study/resizing/resizing.h"
#include "sim/base/copy_json.h"
#include "sim/base/messages/audience.h"
#include "sim/base/plain_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/base/words.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/draft/draft.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

constexpr std::string_view kNvlinkDomain = "nvlink_domain", kNetworkField = "network";

template <typename T, typename Text = std::identity>
std::string comma_separated(const std::vector<T>& items, Text text_of = {}) {
  std::string list;
  for (const T& item : items) list += (list.empty() ? "" : ", ") + std::invoke(text_of, item);
  return list;
}

/// Returns the "topology" member of a scenario in a form that load_topology() accepts: a name, a
/// path or JSON text. Returns "" if the member is missing.
std::string topology_text(const JsonValue& scenario) {
  const std::optional<JsonValue> topology = scenario.member("topology");
  return topology ? json_or_text(*topology) : "";
}

/// A parsed value of the field "network": a technology ("ethernet"), optionally with the price of
/// the whole network in USD ("ethernet=2.6M").
struct NamedNetwork {
  const NetworkKind* kind;
  std::optional<Dollars> price;
};

NamedNetwork read_named_network(const std::string& value, std::size_t num_fields) {
  const auto refuse = [&](const std::string& rule) {
    return Error(ErrorKind::kUsage, "--networks " + value + ": " + rule, {"--networks"});
  };
  const std::size_t equals = std::min(value.find('='), value.size());
  const NetworkKind* const kind = &network_kind_named(value.substr(0, equals), "--networks");
  if (equals == value.size()) return {kind, std::nullopt};
  const std::string text = value.substr(equals + 1);
  if (const std::string error = ambiguous_point(text); !error.empty()) throw refuse(error);
  const double price =
      suffixed_number("budget", text).value_or(number_of<double>(text).value_or(0));
  if (!(price > 0 && price < 1e15))
    throw refuse("expected the price of the whole network in USD, as in ethernet=2.6M");
  if (num_fields > 1)
    throw refuse(
        "a quote is for one network, so it cannot be combined with " +
        or_for_form("--vary or --topologies", "other designs") + "; put the prices of its parts " +
        or_for_form("in the topology's network_hardware", "under “Other designs and part prices”"));
  return {kind, Dollars(price)};
}

/// Returns the display label for a field's value, such as "2:1 oversubscribed" for an
/// oversubscription of 2.
std::string value_label(const std::string& field, const std::string& value) {
  if (field == kNetworkField) return std::string(read_named_network(value, 1).kind->label);
  const std::string key = field.substr(field.rfind('.') + 1);
  if (key == "oversubscription") return value == "1" ? "non-blocking" : value + ":1 oversubscribed";
  if (key == "routing")
    return value == "hashed" ? "ECMP" : (value == "sprayed" ? "adaptive" : value) + " routing";
  if (key == "queue_pairs") return value + (value == "1" ? " QP" : " QPs");
  if (key == kNvlinkDomain) return "NVLink " + value;
  return is_listed(key, "topology nic_bandwidth") ? value : key + "=" + value;
}

/// Returns the factor by which a failed uplink lengthens the step, or nothing if the fabric has no
/// uplink to spare or the fault cannot be simulated on it.
std::optional<double> failed_uplink_slowdown(const Scenario& scenario) {
  const SlowPart failed{.what = SlowPart::What::kUplink,
                        .factor = std::numeric_limits<double>::infinity()};
  try {
    const SlowCluster slow = with_slow_parts(scenario, {}, {&failed, 1});
    return std::max(
        predict(slow.scenario, slow.options).report.step_time / predict(scenario).report.step_time,
        1.0);
  } catch (const Error& error) {
    if (error.kind() != ErrorKind::kInput && error.kind() != ErrorKind::kUnsupported) throw;
    return std::nullopt;
  }
}

void require_network_fields(const std::vector<TunedField>& fields) {
  for (const TunedField& field : fields) {
    if (field.is_range())
      throw Error(ErrorKind::kUsage,
                  "--vary " + field.name + ": list the values, as in " + field.name + "=1,2,4");
    if (field.name != kNvlinkDomain && field.name != kNetworkField && field.name != "topology" &&
        !network_field_path(field.name).starts_with("topology."))
      throw Error(ErrorKind::kUsage,
                  "--vary " + field.name +
                      ": a search varies only the network: network, oversubscription, routing, "
                      "queue_pairs, "
                      "nic_bandwidth, nvlink_domain or a path that starts with \"topology.\"; for "
                      "other fields, use stepcast tune or a study");
  }
}

}  // namespace

std::string network_field_path(const std::string& name) {
  if (name == "nic-bandwidth") return network_field_path("nic_bandwidth");
  if (is_listed(name, "nic_bandwidth nics")) return "topology.node." + name;
  if (is_listed(name, "nic_latency nic-latency")) return "topology.network_profile.nic_latency";
  if (is_listed(name, "switch spine_switch")) return "topology.network_hardware." + name;
  const bool is_of_fabric = is_listed(
      name,
      "oversubscription spine_oversubscription nodes_per_leaf nics_per_leaf leaves_per_pod rails "
      "routing uplinks queue_pairs channels_per_peer uplink_efficiency planes");
  return is_of_fabric ? "topology.fabric." + name : name;
}

std::string network_field_value(const std::string& field, const std::string& value) {
  if (field.ends_with("oversubscription") && value.ends_with(":1"))
    return value.substr(0, value.size() - 2);
  const std::size_t unit = std::min(value.find_first_not_of("0123456789."), value.size());
  if (is_listed(field, "*nic_bandwidth nic-bandwidth") &&
      is_listed(value.substr(unit), "G Gb Gbps gbps Gbit GbE"))
    return value.substr(0, unit) + " Gb/s";
  return value;
}

VariedNetwork varied_network(const VariedScenario& varied, const Library& library,
                             const std::vector<TunedField>& fields, const TunedValues& values) {
  NetworkVariant variant{.num_gpus = varied.num_gpus};
  std::vector<std::string> changes, of_network;
  std::set<std::string> paths;
  for (std::size_t f = 0; f < fields.size(); ++f) {
    const std::string& name = fields[f].name;
    const std::string change =
        network_field_path(name) + "=" + network_field_value(name, values[f]);
    if (!paths.insert(Override(change).path).second)
      throw Error(ErrorKind::kUsage,
                  "--vary " + name + ": is varied twice, under two names; remove one");
    if (name == kNetworkField)
      variant.kind = read_named_network(values[f], fields.size()).kind;
    else if (name == kNvlinkDomain)
      variant.nvlink_domain = values[f];
    else
      (Override(change).is_inside("topology") ? of_network : changes).push_back(change);
  }
  if (of_network.empty() && variant.kind == nullptr && variant.nvlink_domain.empty())
    return {std::move(changes)};
  const JsonValue root =
      parse_json(changed_scenario_text(varied.scenario, library, changes), "scenario").root();
  if (const auto gpus = root.member("num_gpus"); gpus && variant.num_gpus == 0)
    variant.num_gpus = gpus->as_integer().value_or(0);
  try {
    VariedNetwork network =
        resize_network(NetworkEdit(topology_text(root), library, of_network, varied.sets), variant);
    if (const auto placement = root.member("placement");
        placement && placement->is_object() && placement->member("nodes") &&
        !variant.nvlink_domain.empty() && Draft(network.changes).names("topology.node.gpus"))
      throw Error(ErrorKind::kUsage, "--vary nvlink_domain=" + variant.nvlink_domain +
                                         ": cannot regroup the nodes that placement.nodes lists "
                                         "by number; remove that list");
    network.changes.insert(network.changes.begin(), changes.begin(), changes.end());
    return network;
  } catch (const Error&) {
    // Before rethrowing, try to load the whole scenario. If the scenario or a varied value is
    // invalid, loading throws a more helpful error, which names the user's file.
    changes.insert(changes.end(), of_network.begin(), of_network.end());
    load_changed_open_scenario(varied.scenario, library, changes, 1);
    throw;
  }
}

FabricComparison compare_networks(std::vector<FabricCandidate> candidates,
                                  const std::vector<TunedField>& fields,
                                  const std::vector<TunedValues>& all,
                                  std::optional<double> margin) {
  std::map<std::string, int> label_counts;
  for (std::size_t i = 0; i < all.size(); ++i) {
    FabricCandidate& candidate = candidates[i];
    candidate.name = tuned_text(fields, all[i]);
    std::vector<std::string> labels;
    for (std::size_t f = 0; f < fields.size(); ++f) {
      labels.push_back(value_label(fields[f].name, network_field_value(fields[f].name, all[i][f])));
      if (fields[f].name == kNetworkField)
        candidate.quoted_price = read_named_network(all[i][f], fields.size()).price;
    }
    candidate.label = comma_separated(labels);
    ++label_counts[candidate.label];
  }
  // A label can omit what distinguishes two values, such as the prices of two quotes.
  for (FabricCandidate& candidate : candidates)
    if (label_counts[candidate.label] > 1) candidate.label = candidate.name;
  return compare_fabrics(std::move(candidates), comma_separated(fields, &TunedField::name), margin);
}

NetworkSearch search_networks(OfferQuestion question, const std::vector<TunedField>& fields,
                              const Library& library, const std::vector<std::string>& sets) {
  require_network_fields(fields);
  const std::vector<TunedValues> all = all_combinations(fields);
  const std::int64_t gpus = question.gpus.empty() ? 0 : question.gpus.front();
  std::map<std::string, VariedNetwork> networks;
  for (const TunedValues& values : all)
    networks[tuned_text(fields, values)] =
        varied_network({question.scenario, sets, gpus}, library, fields, values);
  question.load = [&](const std::string& name, std::int64_t count) {
    return load_changed_open_scenario(question.scenario, library, networks.at(name).changes, count);
  };
  std::vector<ClusterAnswer> answers;
  ClusterPlans clusters(question, library, answers);
  // Load every network first, so that an invalid value is reported before any search starts.
  for (const TunedValues& values : all) clusters.load(tuned_text(fields, values), gpus);
  for (const TunedValues& values : all) clusters.search(tuned_text(fields, values), gpus);
  const bool compares_kinds = std::ranges::count(fields, kNetworkField, &TunedField::name) > 0;
  std::vector<FabricCandidate> candidates;
  NetworkSearch result;
  for (const TunedValues& values : all) {
    const std::string name = tuned_text(fields, values);
    const ClusterAnswer& answer = answers[clusters.screen(name, gpus)];
    FabricCandidate& candidate = candidates.emplace_back(fabric_candidate(answer));
    candidate.changes = networks.at(name).changes;
    candidate.notes = networks.at(name).notes;
    std::vector<std::string>& chosen = result.changes.emplace_back(candidate.changes);
    chosen.insert(chosen.end(), answer.economies.begin(), answer.economies.end());
    if (!compares_kinds || !candidate.report) continue;
    if (candidate.report->num_nodes == 1)
      throw Error(ErrorKind::kUsage,
                  "--networks: the job's " + counted(answer.num_gpus, "GPU") +
                      " are in one node, and use no network; raise --gpus",
                  {"--networks"});
    if (question.now) question.now(name + ", with a failed uplink");
    std::vector<std::string> planned = chosen;
    planned.insert(planned.end(),
                   {"num_gpus=" + std::to_string(answer.num_gpus), plan_setting(candidate.plan)});
    candidate.failed_uplink =
        failed_uplink_slowdown(load_changed_scenario(question.scenario, library, planned));
  }
  result.comparison = compare_networks(std::move(candidates), fields, all, question.fabric_margin);
  return result;
}

}  // namespace stepcast
