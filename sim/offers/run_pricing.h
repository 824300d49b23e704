// Turns a predicted step into the duration and cost of a run under an offer, with their ranges and
// the probability of meeting a deadline and a budget.
//
// Duration and cost never fall as the step gets longer, so a percentile of the bill is the bill at
// that percentile of the step time. For a standard normal score z, the step that is billed is
//
//   step(z) * exp(z (sqrt(s^2 + f^2) - s))
//
// step(z) is the prediction's percentile and s its relative sigma. f is the relative sigma that the
// random number of failures gives the duration; the two are independent, so their variances add.
// The probability of meeting the limits is the normal CDF of the largest z that meets them.
#pragma once

#include <limits>
#include <optional>

#include "sim/offers/compare_offers.h"
#include "sim/report/owned_cost.h"

namespace stepcast {

/// The sort key of a choice (an offer with a GPU count and a plan); smaller is better. Choices are
/// compared by how far they miss the deadline, then by how far they exceed the budget, and then by
/// their objective. The default key sorts last and represents a choice without a plan.
struct RankingKey {
  /// 1 if the deadline is met. Otherwise it grows with the duration and, weakly, with the cost.
  double lateness = std::numeric_limits<double>::infinity();
  /// 1 if the budget is met. Otherwise (cost + cost of waiting) / budget; see with_days().
  double overspending = 1;
  bool lacks_utilization = false;  ///< The offer is a purchase without a stated utilization.
  double objective = 0;            ///< the value to minimize, from cautious_objective()
  /// The run's duration, which breaks ties when a minimum commitment makes the costs equal.
  double seconds = 0;
  auto operator<=>(const RankingKey&) const = default;
};
RankingKey ranking_key(const OfferComparison& comparison, const PricedPlan& plan);

/// By default, each day of waiting for a run to finish is valued at the larger of kLeastValuePerDay
/// (1 USD an hour) and kValuePerDayShare times the run's cost. Both are small on purpose, so that
/// they only break near-ties in cost. The deadline is the main limit on the duration.
inline constexpr Dollars kLeastValuePerDay(24);
inline constexpr double kValuePerDayShare = 0.001;

/// Returns `money` plus the cost of waiting: the run's days times the value of a day.
Dollars with_days(const OfferComparison& comparison, Dollars money, const Bill& bill);
/// Removes the cost of waiting from `score`. This is the inverse of with_days().
Dollars without_days(const OfferComparison& comparison, Dollars score, const Bill& bill);

/// Returns the expected cost plus a safety margin for the uncertainty of the predicted speed.
Dollars budget_for(const PricedPlan& plan);

/// Returns the value to minimize: the expected cost in USD plus the cost of waiting. With a budget
/// but no stated deadline, it is the expected cost times the duration in seconds.
double expected_objective(const OfferComparison& comparison, const PricedPlan& plan);

/// Like expected_objective(), but the cost includes the safety margin of budget_for(). This value
/// ranks the choices.
double cautious_objective(const OfferComparison& comparison, const PricedPlan& plan);

/// Returns the number of measured runs on the GPU type of `report` if there are too few to validate
/// the prediction. Returns nullopt if there are enough, or if the user has calibrated or measured
/// this GPU.
std::optional<std::int64_t> few_runs_on_gpu(const Report& report);

/// Returns a phrase that explains why the prediction is not backed by measured runs, such as "no
/// measured run is near it". Returns "" if the prediction is backed by them.
std::string evidence_gap(const Report& report);

/// Returns a copy without a deadline or budget, for which priced_plan() gives 90 % intervals. With
/// limits, the intervals end at RunLimits::confidence instead.
OfferComparison without_limits(OfferComparison comparison);

/// Returns a copy of `comparison.offers[offer]`. For a rental, its `rented_in` is set to the
/// billing_unit() for the cluster and GPU count of `answer`.
Offer offer_as_billed(const OfferComparison& comparison, std::size_t offer,
                      const ClusterAnswer& answer);

/// Returns the duration and cost of the run with the plan of `comparison.answers[answer]`, on the
/// terms of `comparison.offers[offer]`.
PricedPlan priced_plan(const OfferComparison& comparison, std::size_t offer, std::size_t answer);

/// Prices the run of `answer` as if it used `gpus` GPUs and had the step time `step`. `answer` must
/// have a plan. The result's `chance`, `offer` and `answer` fields are not set.
PricedPlan priced_like(const OfferComparison& comparison, const Offer& offer,
                       const ClusterAnswer& answer, std::int64_t gpus, Seconds step);

/// The cost of buying a run's nodes instead of renting them, assuming kUsualOwnership.
struct Purchase {
  std::int64_t nodes = 0;
  Dollars capital;
  DollarsPerHour price;   ///< the hourly cost of one GPU at 100 % utilization
  double pays_above = 0;  ///< the utilization above which buying is cheaper than renting
};
/// Prices buying the nodes that `plan` would rent. Returns nothing if `plan` is a purchase itself,
/// or if its topology has no purchase price.
std::optional<Purchase> purchase_instead_of(const OfferComparison& comparison,
                                            const PricedPlan& plan);

}  // namespace stepcast
