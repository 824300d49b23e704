#include "sim/offers/small_gpus.h"

#include <algorithm>
#include <utility>

#include "sim/offers/run_pricing.h"

namespace stepcast {

const PricedPlan& best_choice_of(const OfferComparison& comparison) {
  return *std::ranges::min_element(
      comparison.plans, {}, [&](const PricedPlan& plan) { return ranking_key(comparison, plan); });
}

void add_small_gpus(OfferQuestion question, OfferComparison& comparison, const ChoiceFinder& find) {
  constexpr std::int64_t kMostGpusOfSmallJob = 4;
  const PricedPlan best = best_choice_of(comparison);
  if (!best.refused.empty() || comparison.answers[best.answer].num_gpus > kMostGpusOfSmallJob)
    return;
  std::erase_if(question.offers = question.small_offers, [&](const Offer& offer) {
    return std::ranges::count(comparison.offers, offer.topology, &Offer::topology) > 0;
  });
  if (question.offers.empty()) return;
  OfferComparison small = empty_comparison(question, comparison.run);
  find(question, small);
  std::erase_if(small.plans, [](const PricedPlan& plan) { return !plan.refused.empty(); });
  const auto is_admitted = [&](const PricedPlan& plan) {
    return question.admits_small && (plan.meets_limits() || !best.meets_limits());
  };
  const PricedPlan* cheapest = nullptr;
  for (const PricedPlan& plan : small.plans)
    if (!is_admitted(plan) && (!cheapest || plan.bill.money < cheapest->bill.money))
      cheapest = &plan;
  if (cheapest && cheapest->bill.money * (1 + kSearchMargin) <= best.bill.money)
    comparison.savings.push_back(
        {.what = "A smaller GPU",
         .flags = "--topologies " + small.offers[cheapest->offer].topology + " --gpus " +
                  std::to_string(small.answers[cheapest->answer].num_gpus),
         .condition = cheapest->lateness > 1 ? "the deadline can move" : "",
         .bill = cheapest->bill});
  for (PricedPlan plan : small.plans) {
    if (!is_admitted(plan)) continue;
    const Offer& offer = small.offers[plan.offer];
    const auto known = std::ranges::find(comparison.offers, offer.topology, &Offer::topology);
    plan.offer = static_cast<std::size_t>(known - comparison.offers.begin());
    if (known == comparison.offers.end()) comparison.offers.push_back(offer);
    comparison.answers.push_back(
        small.answers[std::exchange(plan.answer, comparison.answers.size())]);
    comparison.plans.push_back(std::move(plan));
  }
}

void add_choices(const OfferQuestion& question, OfferComparison& comparison,
                 const ChoiceFinder& find) {
  find(question, comparison);
  add_small_gpus(question, comparison, find);
}

}  // namespace stepcast
