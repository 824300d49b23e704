#include "sim/plan/fields/plan_objects.h"

#include <algorithm>

namespace stepcast {
namespace {

std::string equal_to(std::int64_t value) { return "= " + std::to_string(value); }

void check_gossip(Fields& fields, const BetweenSites& rule) {
  if (rule.fragments > 1)
    fields.reject_as_unsupported("fragments",
                                 equal_to(rule.fragments) + " is not supported for gossip; use 1");
  if (rule.exchange == BetweenSites::Exchange::kWeightChanges)
    fields.reject_as_unsupported(
        "exchange", "= \"weight_changes\" is not supported for gossip; use \"weights\"");
  if (rule.delay > 0 && rule.exchange == BetweenSites::Exchange::kGradients)
    fields.reject("delay", equal_to(rule.delay) +
                               " is invalid when sites exchange gradients, which the optimizer "
                               "needs in the same step; use 0");
  else if (rule.delay > 1)
    fields.reject_as_unsupported(
        "delay", equal_to(rule.delay) +
                     " is not supported; messages can overlap with at most one step: use 0 or 1");
  if (rule.from_step > 1)
    fields.reject_as_unsupported(
        "from_step", equal_to(rule.from_step) + " is not supported for gossip; leave it out");
}

void check_means(Fields& fields, const BetweenSites& rule) {
  // A delayed synchronization between sites (groups of replicas) overlaps with later training
  // steps. Limit the number of those steps, because each is simulated separately.
  constexpr std::int64_t kMaxStepsBeside = 1000;
  const bool has_outer_step = rule.exchange == BetweenSites::Exchange::kWeightChanges;
  const std::int64_t most = std::min(rule.period, kMaxStepsBeside) / rule.fragments;
  if (rule.exchange == BetweenSites::Exchange::kGradients)
    fields.reject(
        "exchange",
        "= \"gradients\" with an all-reduce is ordinary data parallelism; remove sites, or set "
        "pattern to \"gossip\"");
  if (rule.delay > 0 && !has_outer_step)
    fields.reject_as_unsupported(
        "delay",
        equal_to(rule.delay) +
            " is not supported for weight averaging; use 0, or set exchange to \"weight_changes\"");
  else if (rule.delay > most)
    fields.reject(
        "delay",
        equal_to(rule.delay) +
            " is too large: delay * fragments must be at most the period and at most 1000; use " +
            std::to_string(most) + " or less");
  if (rule.from_step > 1 && has_outer_step)
    fields.reject_as_unsupported("from_step", equal_to(rule.from_step) +
                                                  " is not supported with an outer optimizer; "
                                                  "leave it out, or set exchange to \"weights\"");
}

}  // namespace

void apply_site_method(Plan& plan, const FieldValue& index) {
  plan.between_sites =
      site_method_table()[static_cast<std::size_t>(std::get<std::int64_t>(index))].rule;
}

void read_gossip_graph(const JsonValue& graph, Problems& problems, Plan& plan) {
  BetweenSites& rule = plan.between_sites;
  if (!graph.is_array()) {
    const Names names = names_in<gossip_graph_table>();
    const std::string name = graph.as_string().value_or(graph.excerpt());
    if (std::ranges::count(names, name) > 0)
      rule.graph = name;
    else
      problems.add(
          graph.problem(": " + unknown_name("graph", name,
                                            std::vector<std::string>(names.begin(), names.end()))));
    return;
  }
  constexpr std::size_t kMost = 64;
  std::vector<JsonValue> turns = graph.elements();
  if (turns.empty() || !turns.front().is_array()) turns = {graph};
  bool is_right = turns.size() <= kMost;
  for (const JsonValue& turn : turns) {
    std::vector<std::int64_t>& peers = rule.distances.emplace_back();
    for (const JsonValue& peer : turn.elements()) {
      is_right &= peer.as_integer().has_value();
      peers.push_back(peer.as_integer().value_or(1));
    }
    is_right &= !peers.empty() && peers.size() <= kMost;
  }
  if (!is_right)
    problems.add(graph.problem(
        "must list the offsets of a site's peers, as [1, -1, 4], or those of successive exchanges, "
        "as [[1], [2, 3]]: 1 to 64 lists of 1 to 64 whole numbers"));
}

std::string gossip_graph_json(const Plan& plan) {
  std::vector<std::string> turns;
  for (const std::vector<std::int64_t>& peers : plan.between_sites.distances) {
    std::vector<std::string> offsets;
    for (const std::int64_t peer : peers) offsets.push_back(std::to_string(peer));
    turns.push_back(json_list(offsets));
  }
  return turns.empty() ? "\"" + plan.between_sites.graph + "\"" : json_list(turns);
}

void check_between_sites(Fields& fields, Plan& plan) {
  const BetweenSites& rule = plan.between_sites;
  if (!fields.has("method") && !fields.has("pattern")) fields.choice("pattern", kSitePatterns);
  if (rule.fragments > rule.period)
    fields.reject("fragments",
                  equal_to(rule.fragments) +
                      " is too many: each fragment is sent in a separate step, but the period is " +
                      std::to_string(rule.period) + "; use fewer, or a longer period");
  if (rule.own_tasks && (rule.pattern != BetweenSites::Pattern::kAllReduce ||
                         rule.exchange != BetweenSites::Exchange::kWeights || rule.from_step > 1))
    fields.reject_as_unsupported("own_tasks",
                                 "is supported only for weight averaging from the first step on; "
                                 "use the method \"local_sgd\"");
  rule.pattern == BetweenSites::Pattern::kGossip ? check_gossip(fields, rule)
                                                 : check_means(fields, rule);
}

void check_gradient_compression(Fields& fields, Plan& plan) {
  const GradientCompression& compression = plan.gradient_compression;
  if (compression.method == "one_bit_adam" && compression.from_step < 2)
    fields.reject(
        "from_step",
        "= " + std::to_string(compression.from_step) +
            " is too early: one_bit_adam divides by Adam's second moments, which are still zero; "
            "set it to the number of warmup steps with plain Adam (15 to 25 % of all steps)");
  if (compression.method == "one_bit_adam" && !compression.error_feedback)
    fields.reject("error_feedback", "cannot be false with one_bit_adam; remove the field");
}

void check_parameter_servers(Fields& fields, Plan& plan) {
  const ParameterServers& servers = plan.servers;
  if (!servers.are_used())
    fields.reject("count", "= 0 leaves no server to reduce gradients; raise it, or set on_workers");
  if (servers.hashed && servers.on_workers)
    fields.reject_as_unsupported(
        "shares",
        "= \"hashed\" is not supported with on_workers, because servers on worker nodes and "
        "dedicated servers hold shards of different sizes; use \"even\"");
  if (!servers.waits && servers.on_workers)
    fields.reject_as_unsupported("wait",
                                 "= false is not supported with on_workers; remove one of them");
}

}  // namespace stepcast
