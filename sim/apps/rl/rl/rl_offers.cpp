#include "sim/apps/rl/rl/rl_offers.h"

#include <algorithm>
#include <utility>

#include "sim/apps/choose/offers/contenders.h"
#include "sim/apps/choose/offers/run_pricing.h"
#include "sim/apps/choose/offers/size_search.h"
#include "sim/apps/rl/rl/rl_prediction.h"
#include "sim/apps/rl/rl/rl_search.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

class RlSizeSearch {
 public:
  RlSizeSearch(const OfferQuestion& question, const RlSearchOptions& options,
               const Library& library, OfferComparison& comparison)
      : question_(question), options_(options), library_(library), comparison_(comparison) {
    options_.plans = 1;
  }

  void add_choices(std::size_t offer) {
    if (question_.searches_sizes) return add_sizes(offer);
    for (const std::int64_t gpus :
         question_.gpus.empty() ? std::vector<std::int64_t>{0} : question_.gpus)
      comparison_.plans.push_back(priced(offer, gpus));
  }

 private:
  /// Loads the scenario on `gpus` GPUs of an offer. If the scenario has dedicated generation GPUs,
  /// half of `gpus` are assigned to generation. If `gpus` is 0, the scenario's GPU counts are kept.
  RlScenario loaded(std::size_t offer, std::int64_t gpus) const {
    std::vector<std::string> changes;
    if (!question_.keeps_topology)
      changes.push_back("topology=" + comparison_.offers[offer].topology);
    RlScenario scenario = load_rl_scenario(question_.scenario, library_, changes);
    if (gpus == 0) return scenario;
    if (scenario.rl.pool_gpus > 0) scenario.rl.pool_gpus = std::max<std::int64_t>(gpus / 2, 1);
    scenario.trainer.num_gpus = gpus - scenario.rl.pool_gpus;
    return scenario;
  }

  void answer(const RlScenario& scenario, ClusterAnswer& answer) const {
    const Topology& topology = scenario.trainer.topology;
    answer.num_gpus = scenario.num_gpus();
    answer.scenario = billed_scenario(scenario);
    answer.refused = topology.name + " has " + counted(topology.num_gpus(), "GPU");
    if (answer.num_gpus > topology.num_gpus()) return;
    answer.refused =
        options_.headroom > 0 ? "no settings leave --headroom free" : "no settings fit in memory";
    if (options_.headroom > 0) answer.refused_for_buyer = "no settings leave enough memory free";
    if (scenario.trainer.num_gpus < 1) return;
    const std::vector<RlChoice> choices = search_rl(scenario, options_);
    if (choices.empty()) return;
    const RlChoice& best = choices.front();
    // A batch that does not divide into its minibatches fails on any GPUs, which the report says.
    const bool has_valid_batch = scenario.rl.prompts % scenario.rl.minibatches == 0;
    answer.refused = has_valid_batch ? why_not_verl_batch(best.scenario) : "";
    if (!answer.refused.empty()) {
      answer.refused_for_buyer = "verl cannot divide the batch among these GPUs";
      return;
    }
    answer.settings = changes_to(best.scenario);
    answer.best =
        found_plan(best.scenario.trainer.plan, finish_prediction(best.scenario, best.work).report);
  }

  PricedPlan priced(std::size_t offer, std::int64_t gpus) {
    ClusterAnswer found{.topology = comparison_.offers[offer].topology, .num_gpus = gpus};
    if (question_.now) question_.now(found.topology + ", " + counted(gpus, "GPU"));
    try {
      answer(loaded(offer, gpus), found);
    } catch (const Error& error) {
      if (error.kind() != ErrorKind::kUnsupported) throw;
      found.refused = found.refused_for_buyer = error.problems().front().text();
    }
    comparison_.answers.push_back(std::move(found));
    return priced_plan(comparison_, offer, comparison_.answers.size() - 1);
  }

  /// Searches for the best GPU count of `offer`, and adds it to the comparison. The count is
  /// doubled as long as the result ranks better and the run speeds up by more than the factor
  /// kClearSpeedup. The first count that fails this test is added too, if it meets the deadline and
  /// the budget.
  void add_sizes(std::size_t offer) {
    const Offer& terms = comparison_.offers[offer];
    std::optional<PricedPlan> best;
    for (std::int64_t gpus = 1;; gpus *= 2) {
      PricedPlan plan = priced(offer, gpus);
      const std::optional<Scenario>& scenario = comparison_.answers[plan.answer].scenario;
      const bool is_last =
          !scenario || 2 * gpus > scenario->topology.num_gpus() || !terms.has_price();
      if (!plan.refused.empty() && !best && !is_last) continue;
      const bool improves = !best || (is_better(plan, *best) &&
                                      plan.bill.run.time * kClearSpeedup < best->bill.run.time);
      if (!improves && plan.meets_limits()) comparison_.plans.push_back(plan);
      if (improves) best = std::move(plan);
      if (!improves || is_last) return comparison_.plans.push_back(best_near(std::move(*best)));
    }
  }

  bool is_better(const PricedPlan& plan, const PricedPlan& other) const {
    return ranking_key(comparison_, plan) < ranking_key(comparison_, other);
  }

  /// Refines `doubled`, the best result among the power-of-two GPU counts, by trying the counts
  /// between half and twice its own. Returns the best result.
  PricedPlan best_near(PricedPlan doubled) {
    if (!doubled.refused.empty()) return doubled;
    const ClusterAnswer& known = comparison_.answers[doubled.answer];
    const std::int64_t middle = known.num_gpus;
    const Topology& topology = known.scenario->topology;
    // Do not use `known` or `topology` in the loop body: priced() appends to comparison_.answers,
    // which invalidates both references.
    for (const std::int64_t gpus : gpu_counts(topology.node.installed_gpus(),
                                              std::min(2 * middle - 1, topology.num_gpus()), 1))
      if (2 * gpus > middle && gpus != middle)
        if (PricedPlan plan = priced(doubled.offer, gpus); is_better(plan, doubled))
          doubled = std::move(plan);
    return doubled;
  }

  const OfferQuestion& question_;
  RlSearchOptions options_;
  const Library& library_;
  OfferComparison& comparison_;
};

}  // namespace

OfferComparison compare_rl_offers(const OfferQuestion& question, const RlSearchOptions& options,
                                  const Library& library) {
  const RlScenario asked = load_rl_scenario(question.scenario, library);
  OfferComparison comparison = empty_comparison(question, asked.trainer.run);
  if (!comparison.run.has_length())
    throw Error(ErrorKind::kUsage,
                "the cost of an offer depends on the length of the run; add --rl-steps");
  comparison.workload.evidence =
      "The intervals come from published RL runs alone, and RL memory is not validated.";
  if (asked.rl.pool_gpus > 0)
    comparison.workload.evidence += " No measured run tests the size of a separate pool.";
  const std::string lengths =
      " The log also shows the real length of the responses, on which the time depends most.";
  comparison.workload.trial = {
      "Run three steps of this choice, whose script --launch prints, and add its log with "
      "--measured." +
          lengths,
      "Run three steps of this choice with its launch script, and add its log as a measured run." +
          lengths};
  add_choices(question, comparison, [&](const OfferQuestion& offers, OfferComparison& part) {
    RlSizeSearch search(offers, options, library, part);
    for (std::size_t offer = 0; offer < offers.offers.size(); ++offer) search.add_choices(offer);
  });
  add_cheapest_answer(comparison);
  rank_by_money(comparison);
  return comparison;
}

}  // namespace stepcast
