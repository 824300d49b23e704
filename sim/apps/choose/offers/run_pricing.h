// Converts a predicted step time into the duration and cost of a run under a GPU price offer. Also
// computes their ranges, and the probability of meeting a deadline and a budget.
//
// Duration and cost never fall as the step gets longer, so a percentile of the cost is the cost at
// that percentile of the step time, widened by WholeRun::factor_at(). The probability of meeting
// the deadline and the budget is the normal CDF of the largest z-score that meets both.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "sim/apps/choose/offers/compare_offers.h"
#include "sim/report/owned_cost.h"
#include "sim/run/offer.h"
#include "sim/topology/topology.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

/// The sort key of a choice (an offer with a GPU count and a plan); smaller is better. Choices are
/// compared by how far they miss the deadline, then by how far they exceed the budget, and then by
/// their objective. The default key sorts last and represents a choice without a plan.
struct RankingKey {
  /// 1 if the deadline is met. Otherwise it grows with the duration and, weakly, with the cost.
  double lateness = std::numeric_limits<double>::infinity();
  /// 1 if the budget is met. Otherwise (cost + cost of waiting) / budget; see with_days().
  double overspending = 1;
  /// Whether the offer is a purchase for which the user gave no utilization. Such an offer ranks
  /// after others that meet the deadline and budget equally well.
  bool lacks_utilization = false;
  double objective = 0;  ///< the value to minimize, from cautious_objective()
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

/// Returns `money` plus the cost of waiting, which is the run's duration in days times the dollar
/// value of a day.
Dollars with_days(const OfferComparison& comparison, Dollars money, const Bill& bill);
/// Returns `score` minus the cost of waiting, which is the run's duration in days times the dollar
/// value of a day.
Dollars without_days(const OfferComparison& comparison, Dollars score, const Bill& bill);

/// Returns the expected cost plus a safety margin for the uncertainty of the predicted speed.
Dollars budget_for(const PricedPlan& plan);

/// Returns whether `plan` has the lowest expected cost of `plans`, or of those that meet the limits
/// if it does. The faster of two equally expensive plans counts.
bool is_cheapest(const PricedPlan& plan, std::span<const PricedPlan> plans);

/// Returns the value by which cluster choices are ranked: budget_for() plus the cost of waiting.
double cautious_objective(const OfferComparison& comparison, const PricedPlan& plan);

/// Returns the number of measured runs on the GPU type of `report` if there are too few to validate
/// the prediction. Returns nullopt if there are enough, or if the user has calibrated or measured
/// this GPU.
std::optional<std::int64_t> few_runs_on_gpu(const Report& report);

/// Returns a phrase that explains why the prediction is not backed by measured runs, such as "no
/// measured run is near it". Returns "" if the prediction is backed by them.
std::string evidence_gap(const Report& report);

/// Returns a copy of `comparison.offers[offer]`. For a rental, sets the copy's billing unit
/// (`rented_in`) for the cluster and GPU count of `answer`. GPUs are billed in multiples of that
/// unit.
Offer offer_as_billed(const OfferComparison& comparison, std::size_t offer,
                      const ClusterAnswer& answer);

/// Returns the duration and cost of the run with the plan of `comparison.answers[answer]`, on the
/// terms of `comparison.offers[offer]`.
PricedPlan priced_plan(const OfferComparison& comparison, std::size_t offer, std::size_t answer);

/// The ends of the 90 % interval and of the likely range of a run, whatever the confidence that the
/// user asks for the limits.
struct BillRanges {
  Bill low, p10, p90, high;
};
/// `plan` must not be refused.
BillRanges bill_ranges(const OfferComparison& comparison, const PricedPlan& plan);

/// Prices the training run of the search result `answer` as if it used `gpus` GPUs and had the step
/// time `step`. `answer` must have a plan. The fields `chance`, `offer` and `answer` of the
/// returned PricedPlan are not set.
PricedPlan priced_like(const OfferComparison& comparison, const Offer& offer,
                       const ClusterAnswer& answer, std::int64_t gpus, Seconds step);

/// Returns the time that a run has: the deadline, or less if `offer` ends earlier.
Seconds time_limit(Seconds deadline, const Offer& offer);

/// Returns the price of a paid GPU hour, with its share of the upfront payment.
DollarsPerHour effective_rent(const Bill& bill);

/// The cost of buying a run's nodes instead of renting them, under the default financial terms
/// (kUsualOwnership).
struct Purchase {
  std::int64_t nodes = 0;
  Dollars capital;
  DollarsPerHour price;   ///< the hourly cost of one GPU at 100 % utilization
  double pays_above = 0;  ///< the utilization above which buying is cheaper than renting
};
/// Returns the cost of buying the nodes that `plan` would rent. Returns nothing if `plan` already
/// buys its nodes, or if its topology has no purchase price.
std::optional<Purchase> purchase_instead_of(const OfferComparison& comparison,
                                            const PricedPlan& plan);

/// Returns `run` with default values for the setup time and the minimum billed time of a rental of
/// `gpus` GPUs, or of more if `offer` bills them. The setup time includes loading and saving the
/// model that `facts` describes. Values that are already set are kept.
RunSettings as_rented(RunSettings run, const Offer& offer, const WorkloadFacts& facts,
                      std::int64_t gpus);

/// Returns the billing unit in GPUs: a rental of `gpus` GPUs is rounded up to a multiple of it. If
/// neither `offer` nor `topology` specifies a unit, it is one node for a multi-node job on
/// identical nodes, and one GPU otherwise. Only the offer's own unit applies to a purchase, or
/// can round beyond the offer's size.
std::int64_t billing_unit(const Offer& offer, const Topology& topology, std::int64_t gpus);

/// Turns `offer` into a rental at the user's `price`, and clears its market price range and its
/// date. `source` names the flag or file that supplied the price.
void set_quoted_price(Offer& offer, DollarsPerHour price, const std::string& source);

/// Replaces each offer of `comparison` with the element of `offers` at the same index, and
/// recomputes the costs and the ranking. Drops the results that would need a new search: the
/// suggestions for saving money and for a larger batch size, the network comparison and the list of
/// omitted clusters. The GPU counts are kept, although a new search might find better counts.
OfferComparison repriced(OfferComparison comparison, std::vector<Offer> offers);

}  // namespace stepcast
