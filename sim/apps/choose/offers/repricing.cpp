#include "sim/apps/choose/offers/repricing.h"

#include <utility>

#include "sim/apps/choose/offers/run_pricing.h"

namespace stepcast {

void set_quoted_price(Offer& offer, DollarsPerHour price, const std::string& source) {
  offer.price = price;
  if (offer.ownership) offer.term = Term::kOnDemand;
  offer.ownership = {};
  offer.market_low = offer.market_high = {};
  offer.valid_on = {};
  offer.file = offer.source = source;
}

OfferComparison repriced(OfferComparison comparison, std::vector<Offer> offers) {
  comparison.offers = std::move(offers);
  comparison.savings.clear();
  comparison.left_out.clear();
  comparison.fabrics.reset();
  for (PricedPlan& plan : comparison.plans) {
    if (!plan.refused.empty()) continue;
    // A set `larger_batch` tells the report that the batch size is what limits this choice, but
    // repricing clears that field. Clear `max_gpus` too in that case, so that the report does not
    // blame the offer's GPU limit instead.
    const std::int64_t max_gpus = plan.larger_batch ? 0 : plan.max_gpus;
    plan = priced_plan(comparison, plan.offer, plan.answer);
    plan.max_gpus = max_gpus;
  }
  rank_by_money(comparison);
  return comparison;
}

}  // namespace stepcast
