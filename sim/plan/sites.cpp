#include "sim/plan/sites.h"

#include <algorithm>
#include <array>
#include <vector>

#include "sim/plan/gossip_graphs.h"
#include "sim/plan/plan.h"
#include "sim/plan/site_methods.h"
#include "sim/plan/sites_json.h"

namespace stepcast {
namespace {

/// Those that files may name.
constexpr std::array<std::string_view, 2> kPatterns = {"all_reduce", "gossip"};
constexpr std::array<std::string_view, 3> kExchanges = {"weights", "weight_changes", "gradients"};
constexpr std::array<std::string_view, 4> kWires = {"fp32", "bf16", "fp16", "int8"};
constexpr std::array<std::string_view, 2> kOptimizers = {"nesterov", "sgd"};

template <typename Enum, std::size_t size>
Enum read_choice(Fields& fields, std::string_view key,
                 const std::array<std::string_view, size>& names, Enum otherwise) {
  return static_cast<Enum>(fields.choice(key, names, static_cast<std::size_t>(otherwise)));
}

void read_outer_optimizer(const JsonValue& value, Problems& problems, BetweenSites& rule) {
  Fields fields(value, problems);
  rule.optimizer = read_choice(fields, "name", kOptimizers, rule.optimizer);
  rule.learning_rate = fields.number("learning_rate", {.min = 0, .max = 10, .exclude_min = true},
                                     rule.learning_rate);
  rule.momentum = fields.number("momentum", {.min = 0, .max = 0.9999}, rule.momentum);
  fields.finish();
}

template <typename Row>
const Row& read_row(Fields& fields, std::string_view key, std::span<const Row> table) {
  std::vector<std::string_view> names;
  for (const Row& row : table) names.push_back(row.name);
  return table[fields.choice(key, names)];
}

/// Reads a name, [1, -1] for the same peers every time, or [[1], [2, 3]] for peers by turns.
void read_graph(Fields& fields, BetweenSites& rule) {
  const auto graph = fields.child("graph");
  if (!graph) return;
  if (rule.pattern != BetweenSites::Pattern::kGossip)
    fields.reject("graph", "is for gossip; leave it out, or set pattern to \"gossip\"");
  if (!graph->is_array()) {
    rule.graph = read_row(fields, "graph", gossip_graph_table()).name;
    return;
  }
  constexpr std::size_t kMost = 64;
  std::vector<JsonValue> turns = graph->elements();
  if (turns.empty() || !turns.front().is_array()) turns = {*graph};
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
    fields.reject("graph",
                  "must list how many places on a site's peers are, as [1, -1, 4], or by turns as "
                  "[[1], [2, 3]]: 1 to 64 turns of 1 to 64 whole numbers");
}

std::string equal_to(std::int64_t value) { return "= " + std::to_string(value); }

void check_gossip(Fields& fields, const BetweenSites& rule) {
  if (rule.fragments > 1)
    fields.reject_as_unsupported("fragments",
                                 equal_to(rule.fragments) + " is not expressed for gossip; use 1");
  if (rule.exchange == BetweenSites::Exchange::kWeightChanges)
    fields.reject_as_unsupported(
        "exchange", "= \"weight_changes\" is not expressed for gossip; use \"weights\"");
  if (rule.delay > 0 && rule.exchange == BetweenSites::Exchange::kGradients)
    fields.reject(
        "delay",
        equal_to(rule.delay) +
            " is too late for gradients, which the optimizer needs in their own step; use 0");
  else if (rule.delay > 1)
    fields.reject_as_unsupported(
        "delay", equal_to(rule.delay) +
                     " is not expressed; messages may travel beside one step: use 0 or 1");
  if (rule.from_step > 1)
    fields.reject_as_unsupported(
        "from_step", equal_to(rule.from_step) + " is not expressed for gossip; leave it out");
}

void check_means(Fields& fields, const BetweenSites& rule) {
  // Each step that a fragment travels beside is simulated by itself.
  constexpr std::int64_t kMostStepsBeside = 1000;
  const bool has_outer_step = rule.exchange == BetweenSites::Exchange::kWeightChanges;
  const std::int64_t most = std::min(rule.period, kMostStepsBeside) / rule.fragments;
  if (rule.exchange == BetweenSites::Exchange::kGradients)
    fields.reject("exchange",
                  "= \"gradients\" of all sites is data parallelism; leave sites out, or set "
                  "pattern to \"gossip\"");
  if (rule.delay > 0 && !has_outer_step)
    fields.reject_as_unsupported(
        "delay",
        equal_to(rule.delay) +
            " is not expressed for means of weights; use 0, or set exchange to \"weight_changes\"");
  else if (rule.delay > most)
    fields.reject("delay", equal_to(rule.delay) +
                               " times the fragments must not exceed the period, nor 1000; use " +
                               std::to_string(most) + " or less");
  if (rule.from_step > 1 && has_outer_step)
    fields.reject_as_unsupported("from_step", equal_to(rule.from_step) +
                                                  " is not expressed with an outer optimizer; "
                                                  "leave it out, or set exchange to \"weights\"");
}

BetweenSites read_rule(const JsonValue& value, Problems& problems) {
  Fields fields(value, problems);
  BetweenSites rule;
  if (fields.child("method")) rule = read_row(fields, "method", site_method_table()).rule;
  if (!fields.has("method") || fields.has("pattern"))
    rule.pattern = static_cast<BetweenSites::Pattern>(fields.choice("pattern", kPatterns));
  rule.exchange = read_choice(fields, "exchange", kExchanges, rule.exchange);
  rule.period = fields.integer("period", {.min = 1, .max = 100'000}, rule.period);
  rule.wire = read_choice(fields, "wire", kWires, rule.wire);
  rule.delay = fields.integer("delay", {.min = 0, .max = 1000}, rule.delay);
  rule.fragments = fields.integer("fragments", {.min = 1, .max = 1000}, rule.fragments);
  rule.from_step = fields.integer("from_step", {.min = 0, .max = 1'000'000'000}, rule.from_step);
  if (rule.fragments > rule.period)
    fields.reject("fragments", equal_to(rule.fragments) +
                                   " are exchanged in steps of their own, and a period has " +
                                   std::to_string(rule.period) + "; use fewer, or a longer period");
  rule.own_tasks = fields.boolean("own_tasks", false);
  if (rule.own_tasks && (rule.pattern != BetweenSites::Pattern::kAllReduce ||
                         rule.exchange != BetweenSites::Exchange::kWeights || rule.from_step > 1))
    fields.reject_as_unsupported(
        "own_tasks",
        "is expressed for means of weights from the first step on; use the method \"local_sgd\"");
  read_graph(fields, rule);
  if (const auto optimizer = fields.child("optimizer")) {
    read_outer_optimizer(*optimizer, problems, rule);
    if (rule.exchange != BetweenSites::Exchange::kWeightChanges)
      fields.reject("optimizer",
                    "steps along changes of the weights; leave it out, or set exchange to "
                    "\"weight_changes\"");
  }
  rule.pattern == BetweenSites::Pattern::kGossip ? check_gossip(fields, rule)
                                                 : check_means(fields, rule);
  fields.finish();
  return rule;
}

}  // namespace

std::string_view name_of(BetweenSites::Wire wire) { return kWires[static_cast<std::size_t>(wire)]; }

std::string to_text(const BetweenSites& rule) {
  if (rule.pattern == BetweenSites::Pattern::kServers) return "parameter servers, no waiting";
  std::string text(kPatterns[static_cast<std::size_t>(rule.pattern)]);
  if (rule.pattern == BetweenSites::Pattern::kGossip)
    text += rule.distances.empty() ? " " + rule.graph : " on a given graph";
  if (rule.exchange == BetweenSites::Exchange::kGradients) text += " of gradients";
  if (rule.own_tasks) text += " of trunks";
  if (rule.from_step > 1) text += " from step " + std::to_string(rule.from_step);
  if (rule.fragments > 1) text += " in " + std::to_string(rule.fragments) + " fragments";
  return text +
         (rule.period == 1 ? " in every step" : " every " + std::to_string(rule.period) + " steps");
}

void read_sites(Fields& fields, Problems& problems, Plan& plan) {
  const bool asks_servers = plan.servers.are_used() && !plan.servers.waits;
  plan.sites = fields.integer("sites", {.min = 1, .max = 1'000'000}, asks_servers ? plan.dp : 1);
  const auto rule = fields.child("between_sites");
  if (asks_servers) {
    plan.between_sites.pattern = BetweenSites::Pattern::kServers;
    if (rule)
      fields.reject("between_sites",
                    "is for sites that keep their weights together by themselves, and servers with "
                    "\"wait\": false do that; leave it out");
    if (plan.sites == 1)
      fields.reject("servers",
                    "with \"wait\": false needs several replicas that go on alone; use a "
                    "larger dp, or sites");
    return;
  }
  if (rule) plan.between_sites = read_rule(*rule, problems);
  if (rule && plan.sites == 1)
    fields.reject("between_sites", "needs sites: say how many there are, or leave it out");
  if (!rule && plan.sites > 1)
    fields.reject("sites", "= " + std::to_string(plan.sites) +
                               " needs between_sites, which says how they keep their weights "
                               "together: {\"pattern\": \"all_reduce\", \"period\": 500}");
}

}  // namespace stepcast
