#include "sim/apps/choose/offers/size_choice.h"

#include <algorithm>
#include <limits>
#include <tuple>

#include "sim/apps/choose/offers/contenders.h"
#include "sim/apps/choose/offers/decision_text.h"
#include "sim/apps/choose/offers/run_pricing.h"
#include "sim/apps/choose/offers/size_search.h"
#include "sim/apps/choose/search/plan_timer.h"
#include "sim/apps/choose/search/training_changes.h"
#include "sim/base/answer/figures.h"
#include "sim/base/plain_text.h"
#include "sim/base/worker_pool.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

using Depth = ClusterPlans::Depth;

Figures found_size(const ClusterAnswer& answer) {
  return {{"gpus", answer.num_gpus},
          {"refused", answer.refused},
          {"economies", answer.economies},
          {"plan", answer.best ? plan_setting(answer.best->plan) : Datum()}};
}

/// Searches all offers that use `topology`. Returns JSON with each offer's best GPU count and plan,
/// and with the result for every GPU count that had a full plan search.
std::string search_cluster(const OfferQuestion& question, const Library& library,
                           const RunSettings& run, const std::string& topology,
                           SharedPasses& shared, std::span<const Plan> seeds) {
  OfferComparison comparison = empty_comparison(question, run);
  ClusterPlans clusters(question, library, comparison.answers, Depth::kRough, &shared);
  for (const Plan& seed : seeds) clusters.add_seed(seed);
  // Finish all searches before writing any JSON. Offers share the entries of `comparison.answers`,
  // so the search for a later offer can improve the result of an earlier offer.
  std::map<std::size_t, SizeFindings> findings;
  for (std::size_t offer = 0; offer < comparison.offers.size(); ++offer)
    if (comparison.offers[offer].topology == topology)
      findings[offer] = search_sizes(comparison, offer, clusters);
  std::vector<Figures> offers, searched;
  for (const auto& [offer, found] : findings) {
    std::vector<Figures> costs;
    for (const auto& [gpus, visit] : clusters.visits(topology)) {
      if (!visit.is_searched) continue;
      const PricedPlan plan = priced_plan(comparison, offer, visit.answer);
      if (plan.meets_limits()) costs.push_back({{"gpus", gpus}, {"usd", plan.bill.money}});
    }
    offers.push_back({{"offer", offer},
                      {"most_gpus", found.max_gpus},
                      {"best", found_size(comparison.answers[found.answer])},
                      {"costs", costs}});
  }
  for (const auto& [gpus, visit] : clusters.visits(topology))
    if (visit.is_searched) searched.push_back(found_size(comparison.answers[visit.answer]));
  return json_text(Figures{{"offers", offers}, {"searched", searched}});
}

/// Returns a text that distinguishes offers, even if a vendor gives several of them one name.
std::string identity_of_offer(const Offer& offer) {
  return offer.file + ":" + std::to_string(offer.line) + " " + offer.name + " " + offer.topology +
         " " + price_text(offer.price);
}

std::int64_t integer_of(const JsonValue& object, std::string_view key) {
  return *object.member(key)->as_integer();
}

/// Returns the report of predict(). On a non-blocking fabric, a search's timer has the same figures
/// much sooner. Like a plan search, it verifies no programs but the winner's.
Report report_of_row(const Scenario& scenario) {
  if (!is_non_blocking(scenario.topology)) return predict(scenario).report;
  Job job = write_programs(scenario);
  return PlanTimer(scenario).report_by_tiles(scenario, job, predict_memory(scenario, job));
}

/// Sets `answer.best` by predicting the scenario that `stepcast search -o` would save, so that
/// `stepcast predict` reproduces the result. `plan` is the scenario override that sets the
/// parallelism plan. `answer.economies` must already hold the plan's memory-saving overrides.
void predict_as_saved(const OfferQuestion& question, const Library& library,
                      const std::string& plan, ClusterAnswer& answer) {
  std::vector<std::string> changes = {"num_gpus=" + std::to_string(answer.num_gpus), plan,
                                      "published=null"};
  changes.insert(changes.end(), answer.economies.begin(), answer.economies.end());
  if (!question.keeps_topology) changes.push_back("topology=" + answer.topology);
  const Scenario scenario = load_changed_scenario(question.scenario, library, changes);
  answer.best = found_plan(scenario.plan, report_of_row(scenario));
}

/// Restores `answer` from the JSON that found_size() produced in a worker process.
void adopt(const OfferQuestion& question, const Library& library, const JsonValue& found,
           ClusterAnswer& answer) {
  if (answer.best) return;
  answer.refused = *found.member("refused")->as_string();
  if (!found.member("plan")) return;
  for (const JsonValue& economy : found.member("economies")->elements())
    answer.economies.push_back(*economy.as_string());
  predict_as_saved(question, library, *found.member("plan")->as_string(), answer);
}

}  // namespace

void SizeChoice::add_best(const OfferQuestion& question, OfferComparison& comparison) {
  ClusterPlans clusters(question, library_, comparison.answers);
  std::vector<std::string> topologies;
  for (const Offer& offer : question.offers)
    if (std::ranges::count(topologies, offer.topology) == 0) topologies.push_back(offer.topology);
  // Load each cluster once, so that an invalid scenario is reported before any search starts.
  for (const std::string& topology : topologies) clusters.load(topology, 1);
  comparison.plans.resize(question.offers.size());
  const auto findings = [&](const OfferQuestion& asked, std::size_t cluster) {
    return search_cluster(asked, library_, comparison.run, topologies[cluster], shared_, seeds_);
  };
  const auto read_findings = [&](std::size_t cluster, const std::string& text) {
    const JsonValue root = parse_json(text, "a worker's result").root();
    for (const JsonValue& found : root.member("searched")->elements())
      searched_.insert_or_assign({topologies[cluster], integer_of(found, "gpus")}, found);
    for (const JsonValue& found : root.member("offers")->elements()) {
      const auto offer = static_cast<std::size_t>(integer_of(found, "offer"));
      for (const JsonValue& cost : found.member("costs")->elements())
        costs_[identity_of_offer(question.offers[offer])][integer_of(cost, "gpus")] =
            Dollars(*cost.member("usd")->as_number());
      const JsonValue best = *found.member("best");
      const std::size_t answer = clusters.load(topologies[cluster], integer_of(best, "gpus"));
      adopt(question, library_, best, comparison.answers[answer]);
      PricedPlan& choice = comparison.plans[offer] = priced_plan(comparison, offer, answer);
      choice.max_gpus = integer_of(found, "most_gpus");
      if (question.found && choice.refused.empty())
        question.found(counted(comparison.answers[answer].num_gpus, "GPU") + " of " +
                       question.offers[offer].name + ": " + bill_text(choice.bill));
    }
  };
  // If there is only one cluster, search it in this process instead of a worker. The forward and
  // backward passes that the search caches (SharedPasses) are then inherited by workers that are
  // forked later.
  if (topologies.size() == 1) {
    read_findings(0, findings(question, 0));
  } else {
    OfferQuestion silent = question;
    silent.now = {};
    WorkerPoolOptions options;
    options.finished = [&](std::size_t cluster, const WorkResult& result) {
      // If the worker failed, repeat its search in this process, so that the original error is
      // thrown with its kind and location.
      read_findings(cluster, result.ok() ? result.bytes : findings(question, cluster));
    };
    map_in_workers(
        topologies.size(), [&](std::size_t cluster) { return findings(silent, cluster); }, options);
  }
  for (const PricedPlan& choice : comparison.plans)
    if (const auto& best = comparison.answers[choice.answer].best) seeds_.push_back(best->plan);
}

void SizeChoice::search_winner(const OfferQuestion& question, OfferComparison& comparison) {
  const PricedPlan best = best_choice_of(comparison);
  if (std::max(best.lateness, best.overspending) > kClearSpeedup) return;  // No plan gains as much.
  const OfferQuestion asked = question_about({comparison.offers[best.offer]}, question);
  ClusterAnswer& known = comparison.answers[best.answer];
  std::vector<ClusterAnswer> answers;
  ClusterPlans(asked, library_, answers, Depth::kFull, &shared_)
      .search(known.topology, known.num_gpus);
  ClusterAnswer& searched = answers.front();
  if (!searched.best || same_plan(searched.best->plan, known.best->plan)) return;
  searched.settings = known.settings;
  predict_as_saved(asked, library_, plan_setting(searched.best->plan), searched);
  std::swap(known, searched);
  if (ranking_key(comparison, best) <
      ranking_key(comparison, priced_plan(comparison, best.offer, best.answer)))
    return std::swap(known, searched);
  for (PricedPlan& row : comparison.plans) {
    if (row.answer != best.answer) continue;
    const std::int64_t max_gpus = row.max_gpus;
    row = priced_plan(comparison, row.offer, row.answer);
    row.max_gpus = max_gpus;
  }
}

void SizeChoice::add_neighbors(const OfferQuestion& question, OfferComparison& comparison) {
  if (!best_choice_of(comparison).refused.empty()) return;
  search_winner(question, comparison);
  const PricedPlan best = best_choice_of(comparison);
  const Offer& offer = comparison.offers[best.offer];
  const OfferQuestion asked = question_about({offer}, question);
  const ClusterAnswer known = comparison.answers[best.answer];
  ClusterPlans clusters(asked, library_, comparison.answers, Depth::kRough, &shared_);
  clusters.add_winner(known.best->plan);
  for (const Plan& seed : seeds_) clusters.add_seed(seed);
  for (const std::int64_t gpus : neighboring_counts(comparison, offer, known)) {
    if (std::ranges::any_of(comparison.plans, [&](const PricedPlan& row) {
          return row.offer == best.offer && comparison.answers[row.answer].num_gpus == gpus;
        }))
      continue;
    const auto found = searched_.find({offer.topology, gpus});
    if (found == searched_.end()) clusters.screen(offer.topology, gpus);
    const std::size_t index = found == searched_.end() ? clusters.search(offer.topology, gpus)
                                                       : clusters.load(offer.topology, gpus);
    ClusterAnswer& answer = comparison.answers[index];
    answer.settings = known.settings;
    if (found != searched_.end())
      adopt(asked, library_, found->second, answer);
    else if (answer.best)
      predict_as_saved(asked, library_, plan_setting(answer.best->plan), answer);
    if (answer.best) comparison.plans.push_back(priced_plan(comparison, best.offer, index));
  }
  if (best_choice_of(comparison).answer == best.answer) return;
  // A neighboring GPU count is now the best choice. Move max_gpus to that choice, because the field
  // is set only on the best choice of each offer.
  for (PricedPlan& plan : comparison.plans)
    if (plan.offer == best.offer)
      plan.max_gpus = &plan == &best_choice_of(comparison) ? best.max_gpus : 0;
  add_neighbors(question, comparison);
}

void SizeChoice::add_cheapest(const OfferQuestion& question, OfferComparison& comparison) {
  Dollars least(std::numeric_limits<double>::infinity());
  const PricedPlan* sibling = nullptr;
  std::int64_t count = 0;
  for (const PricedPlan& row : comparison.plans) {
    if (!row.meets_limits() || row.lacks_utilization) continue;
    if (const Dollars bound = row.bill.money / (1 + kSearchMargin); bound < least) {
      least = bound;
      sibling = nullptr;
    }
    for (const auto& [gpus, cost] : costs_[identity_of_offer(comparison.offers[row.offer])])
      if (cost < least) std::tie(least, sibling, count) = std::tuple(cost, &row, gpus);
  }
  if (!sibling) return;
  const Offer& offer = comparison.offers[sibling->offer];
  const OfferQuestion asked = question_about({offer}, question);
  const std::size_t index =
      ClusterPlans(asked, library_, comparison.answers).load(offer.topology, count);
  comparison.answers[index].settings = comparison.answers[sibling->answer].settings;
  adopt(asked, library_, searched_.at({offer.topology, count}), comparison.answers[index]);
  const PricedPlan row = priced_plan(comparison, sibling->offer, index);
  // The search's cost was a rough one, so the row may turn out to be no cheaper.
  if (std::ranges::none_of(comparison.plans, [&](const PricedPlan& other) {
        return other.meets_limits() && !other.lacks_utilization &&
               other.bill.money <= row.bill.money;
      }))
    comparison.plans.push_back(row);
}

}  // namespace stepcast
