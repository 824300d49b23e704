// Turns a predicted step into the duration and cost of a run under an offer, with their ranges and
// the probability of meeting a deadline and a budget.
#pragma once

#include <limits>
#include <optional>

#include "sim/offers/compare_offers.h"
#include "sim/report/owned_cost.h"

namespace stepcast {

/// Orders choices: by the deadline, then by the budget, and those that meet both by their
/// objective. The default value is that of a choice without a plan.
struct RankingKey {
  double lateness = std::numeric_limits<double>::infinity();  ///< 1 if the deadline is met
  double overspending = 1;                                    ///< 1 if the budget is met
  bool lacks_utilization = false;  ///< It is a purchase, and the user has not said how busy.
  double objective = 0;            ///< cautious_objective()
  double seconds = 0;  ///< decides among choices that a commitment makes equally expensive
  auto operator<=>(const RankingKey&) const = default;
};
RankingKey ranking_key(const OfferComparison& comparison, const PricedPlan& plan);

/// Returns the cost in USD, multiplied by the duration if RunLimits::ranks_by_time().
double expected_objective(const OfferComparison& comparison, const PricedPlan& plan);

/// Returns expected_objective() raised by PricedPlan::speed_doubt. It ranks the choices.
double cautious_objective(const OfferComparison& comparison, const PricedPlan& plan);

/// Returns the number of measured runs on the GPU of `report`, if they are too few to vouch for it.
std::optional<std::int64_t> few_runs_on_gpu(const Report& report);

/// Says in a clause why measured runs do not support a prediction, or returns "" if they do.
std::string evidence_gap(const Report& report);

/// Returns a copy whose choices priced_plan() gives 90 % ranges. With limits, a range ends at their
/// confidence.
OfferComparison without_limits(OfferComparison comparison);

/// Prices the answer number `answer` of `comparison` under its offer number `offer`.
PricedPlan priced_plan(const OfferComparison& comparison, std::size_t offer, std::size_t answer);

/// Prices a run like that of `answer`, which must have a plan, but on `gpus` GPUs and with the step
/// time `step`. Does not set the chance, nor the index of the answer.
PricedPlan priced_like(const OfferComparison& comparison, std::size_t offer,
                       const ClusterAnswer& answer, std::int64_t gpus, Seconds step);

/// The purchase of the nodes that a choice would rent, on the terms kUsualOwnership.
struct Purchase {
  std::int64_t nodes = 0;
  Dollars capital;
  DollarsPerHour price;   ///< per GPU, if it is always in use
  double pays_above = 0;  ///< the utilization above which it is cheaper than the rent
};
/// Returns nothing if `plan` is a purchase itself, or if its topology has no purchase price.
std::optional<Purchase> purchase_instead_of(const OfferComparison& comparison,
                                            const PricedPlan& plan);

}  // namespace stepcast
