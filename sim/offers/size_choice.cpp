#include "sim/offers/size_choice.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "sim/base/json_list.h"
#include "sim/base/plain_text.h"
#include "sim/base/worker_pool.h"
#include "sim/offers/decision_text.h"
#include "sim/offers/run_pricing.h"
#include "sim/offers/size_search.h"
#include "sim/offers/small_gpus.h"
#include "sim/predict/facts.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/search/training_changes.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

using Depth = ClusterPlans::Depth;

/// An offer is searched in full if it would win with its rough step time multiplied by this.
constexpr double kHopeOfFullSearch = 0.98;
/// With at most so many clusters, rough searches would save little.
constexpr std::size_t kFewClusters = 2;

/// Returns whether a bill grows with the GPU count as such. The counts that a rough search omits
/// can then be much cheaper.
bool pays_for_count(const Bill& bill) {
  return bill.owned || bill.upfront > Dollars(0) ||
         Seconds(3600 * bill.paid_hours) * kHopeOfFullSearch > bill.run.time;
}

void write_found(JsonWriter& json, const ClusterAnswer& answer) {
  json.begin_object();
  json.member("gpus", answer.num_gpus);
  json.member("refused", answer.refused);
  write_list(json, "economies", answer.economies);
  if (answer.best) json.member("plan", plan_setting(answer.best->plan));
  json.end_object();
}

/// Searches the offers of one cluster, and returns their SizeFindings as JSON.
std::string search_cluster(const OfferQuestion& question, const Library& library,
                           const RunSettings& run, const std::string& topology, Depth depth,
                           SharedPasses& shared) {
  OfferComparison comparison = empty_comparison(question, run);
  ClusterPlans clusters(question, library, comparison.answers, depth, &shared);
  JsonWriter json;
  json.begin_array();
  for (std::size_t offer = 0; offer < comparison.offers.size(); ++offer) {
    if (comparison.offers[offer].topology != topology) continue;
    const SizeFindings found = search_sizes(comparison, offer, clusters);
    json.begin_object();
    json.member("offer", static_cast<std::int64_t>(offer));
    json.member("most_gpus", found.most_gpus);
    json.key("answers");
    json.begin_array();
    for (const std::size_t answer : found.answers) write_found(json, comparison.answers[answer]);
    json.end_array();
    json.end_object();
  }
  json.end_array();
  return json.text();
}

class SizeChoice {
 public:
  SizeChoice(const OfferQuestion& question, const Library& library, OfferComparison& comparison,
             SharedPasses& shared)
      : question_(question),
        library_(library),
        comparison_(comparison),
        shared_(shared),
        clusters_(question, library, comparison.answers, Depth::kQuick) {}

  /// Adds the best choice of every offer, in the order of the offers. `rival` is the best choice
  /// among offers that this comparison does not have.
  void add_best(const std::optional<RankingKey>& rival = {}) {
    Topologies all;
    for (const Offer& offer : comparison_.offers) add_once(all, offer.topology);
    // An invalid scenario is reported before any search starts.
    for (const std::string& topology : all) clusters_.load(topology, 1);
    comparison_.plans.resize(comparison_.offers.size());
    // If a budget buys speed, a slightly better plan can pay for twice the GPUs.
    if (question_.searches_all_offers || comparison_.limits.ranks_by_time() ||
        (all.size() <= kFewClusters && !rival))
      return search(all, Depth::kQuick);
    if (!rival) {
      // This process searches the favorite, so that all workers inherit its small programs.
      const std::string first = favorite();
      search({first}, Depth::kQuick);
      std::erase(all, first);
    }
    search(all, Depth::kRough);
    for (Topologies next; !(next = contenders(rival.value_or(RankingKey{}))).empty();)
      search(next, Depth::kQuick);
  }

  /// Adds the counts around the best one of `offer`, if it has been searched in full.
  void add_neighbors(std::size_t offer) {
    if (!findings_.contains(offer)) return;
    const std::size_t best = comparison_.plans[offer].answer;
    for (const JsonValue& found : findings_.at(offer).member("answers")->elements()) {
      const std::size_t index = index_of(offer, found);
      if (index == best) continue;
      ClusterAnswer& answer = comparison_.answers[index];
      if (!answer.best) adopt(found, answer);
      if (!answer.best && answer.refused.empty())
        answer = clusters_.changed(comparison_.answers[best], answer.num_gpus, {});
      if (answer.best) comparison_.plans.push_back(priced_plan(comparison_, offer, index));
    }
  }

 private:
  using Topologies = std::vector<std::string>;

  static void add_once(Topologies& topologies, const std::string& topology) {
    if (std::ranges::count(topologies, topology) == 0) topologies.push_back(topology);
  }

  void search(const Topologies& topologies, Depth depth) {
    OfferQuestion silent = question_;
    silent.now = {};
    const auto findings = [&](const OfferQuestion& question, std::size_t cluster) {
      return search_cluster(question, library_, comparison_.run, topologies[cluster], depth,
                            shared_);
    };
    if (topologies.size() == 1) return read_findings(findings(question_, 0), depth);
    WorkerPoolOptions options;
    options.finished = [&](std::size_t cluster, const WorkResult& result) {
      // A failed search is repeated here, which throws its error with its kind and place.
      read_findings(result.ok() ? result.bytes : findings(question_, cluster), depth);
    };
    map_in_workers(
        topologies.size(), [&](std::size_t cluster) { return findings(silent, cluster); }, options);
  }

  /// Returns the cluster of the offer that rents out the most peak FLOPs for a dollar.
  std::string favorite() {
    const auto flops_for_dollar = [&](const Offer& offer) {
      const auto& scenario = comparison_.answers[clusters_.load(offer.topology, 1)].scenario;
      if (!scenario || offer.price == DollarsPerHour{}) return 0.0;
      const FlopsPerSec peak = scenario->topology.device.peak(workload_facts(*scenario).precision);
      return peak.value() / offer.price.value();
    };
    return std::ranges::max_element(comparison_.offers, {}, flops_for_dollar)->topology;
  }

  /// Returns the clusters that might win with a full search, and have not had one.
  Topologies contenders(RankingKey best) const {
    for (const PricedPlan& plan : comparison_.plans)
      best = std::min(best, ranking_key(comparison_, plan));
    Topologies topologies;
    for (const PricedPlan& plan : comparison_.plans) {
      if (!plan.is_rough || !plan.refused.empty()) continue;
      const ClusterAnswer& answer = comparison_.answers[plan.answer];
      RankingKey hoped = ranking_key(
          comparison_, priced_like(comparison_, plan.offer, answer, answer.num_gpus,
                                   answer.best->expected_step_time * kHopeOfFullSearch));
      // More GPUs might meet the deadline, but will not cost less.
      if (answer.num_gpus < plan.most_gpus) hoped.lateness = 1;
      if (pays_for_count(plan.bill) || std::min(hoped, ranking_key(comparison_, plan)) <= best)
        add_once(topologies, answer.topology);
    }
    return topologies;
  }

  void read_findings(const std::string& text, Depth depth) {
    // Offers of one cluster can share an answer, so all answers are settled before any is priced.
    std::map<std::size_t, std::size_t> answer_of_offer;
    for (const JsonValue& found : parse_json(text, "a worker's result").root().elements()) {
      const auto offer = static_cast<std::size_t>(*found.member("offer")->as_integer());
      findings_.insert_or_assign(offer, found);
      const JsonValue best = found.member("answers")->elements().front();
      const std::size_t index = answer_of_offer[offer] = index_of(offer, best);
      adopt(best, comparison_.answers[index]);
    }
    for (const auto& [offer, answer] : answer_of_offer) choose(offer, answer, depth);
  }

  /// Makes `answer` the choice of `offer`, unless its rough search has found a better count.
  void choose(std::size_t offer, std::size_t answer, Depth depth) {
    PricedPlan& choice = comparison_.plans[offer];
    PricedPlan plan = priced_plan(comparison_, offer, answer);
    if (choice.is_rough)
      plan = std::ranges::min(plan, priced_plan(comparison_, offer, choice.answer), {},
                              [&](const PricedPlan& one) { return ranking_key(comparison_, one); });
    choice = std::move(plan);
    choice.most_gpus = *findings_.at(offer).member("most_gpus")->as_integer();
    choice.is_rough = depth == Depth::kRough;
    if (question_.found && choice.refused.empty())
      question_.found(counted(comparison_.answers[choice.answer].num_gpus, "GPU") + " of " +
                      comparison_.offers[offer].name + ": " + bill_text(choice.bill));
  }

  /// Returns the index of the comparison's answer with the GPUs of a worker's answer `found`.
  std::size_t index_of(std::size_t offer, const JsonValue& found) {
    return clusters_.load(comparison_.offers[offer].topology, *found.member("gpus")->as_integer());
  }

  /// Predicts a worker's plan as `predict` does for the scenario that `search -o` saves, and gives
  /// it to `answer` unless that has a faster one.
  void adopt(const JsonValue& found, ClusterAnswer& answer) const {
    answer.refused = *found.member("refused")->as_string();
    if (!found.member("plan")) return;
    const std::string plan = *found.member("plan")->as_string();
    std::vector<std::string> economies;
    for (const JsonValue& economy : found.member("economies")->elements())
      economies.push_back(*economy.as_string());
    if (answer.best && plan_setting(answer.best->plan) == plan && answer.economies == economies)
      return;
    std::vector<std::string> changes = {"num_gpus=" + std::to_string(answer.num_gpus), plan,
                                        "published=null"};
    changes.insert(changes.end(), economies.begin(), economies.end());
    if (!question_.keeps_topology) changes.push_back("topology=" + answer.topology);
    const Scenario scenario = load_changed_scenario(question_.scenario, library_, changes);
    FoundPlan predicted = found_plan(scenario.plan, predict(scenario).report);
    if (answer.best && answer.best->figure < predicted.figure) return;
    answer.best = std::move(predicted);
    answer.economies = std::move(economies);
  }

  const OfferQuestion& question_;
  const Library& library_;
  OfferComparison& comparison_;
  SharedPasses& shared_;
  ClusterPlans clusters_;
  std::map<std::size_t, JsonValue> findings_;  ///< by offer
};

}  // namespace

void choose_sizes(const OfferQuestion& question, const Library& library,
                  OfferComparison& comparison) {
  SharedPasses shared;
  SizeChoice choice(question, library, comparison, shared);
  choice.add_best();
  add_small_gpus(question, comparison, [&](const OfferQuestion& asked, OfferComparison& small) {
    SizeChoice(asked, library, small, shared)
        .add_best(ranking_key(comparison, best_choice_of(comparison)));
  });
  // A neighboring count may be the better one, so a close runner-up can still win.
  const PricedPlan best = best_choice_of(comparison);
  RankingKey limit = ranking_key(comparison, best);
  limit.objective *= 1 + kSearchMargin;
  std::vector<std::size_t> contenders;
  for (const PricedPlan& plan : comparison.plans)
    if (plan.offer == best.offer || (plan.refused.empty() && ranking_key(comparison, plan) < limit))
      contenders.push_back(plan.offer);
  for (const std::size_t offer : contenders) choice.add_neighbors(offer);
}

}  // namespace stepcast
