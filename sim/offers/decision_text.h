// Puts the decision of a comparison into words, for the terminal, the page and JSON alike.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "sim/base/text/human_text.h"
#include "sim/offers/compare_offers.h"
#include "sim/report/weak_grounds.h"

namespace stepcast {

/// Returns the recommendation in one sentence, or says what the limits would allow.
std::string summary_text(const OfferComparison& comparison);

/// Returns the reasons to distrust the prediction on which the best choice is based.
std::vector<WeakGround> weak_grounds_of_first(const OfferComparison& comparison);
/// Returns weak_grounds_of_first() as warning sentences.
std::vector<std::string> weak_ground_lines(const OfferComparison& comparison);

/// Returns the caveats on the best choice, such as an unreliable prediction, missing measurements,
/// a limiting batch size or an old price.
std::vector<std::string> cautions_on_first(const OfferComparison& comparison,
                                           std::chrono::year_month_day today);
/// Returns cautions_on_first(), and a sentence about the old prices of other offers.
std::vector<std::string> cautions(const OfferComparison& comparison,
                                  std::chrono::year_month_day today);

/// Says why `plan`, an element of `comparison.plans` that is not rejected, won or lost.
std::string reason_text(const OfferComparison& comparison, const PricedPlan& plan);

/// Returns a sentence for each of `comparison.savings`.
std::vector<std::string> saving_lines(const OfferComparison& comparison);

struct DecisionSection {
  std::string title;
  std::vector<std::string> lines;
};
/// Returns the savings, the offers that may be cheaper, rent against purchase, the assumptions, and
/// what to measure.
std::vector<DecisionSection> decision_sections(const OfferComparison& comparison,
                                               std::chrono::year_month_day today);

/// Returns "106 days old", or "" for a price of the last 90 days or without a date.
std::string age_text(const Offer& offer, std::chrono::year_month_day today);

/// Returns the date and source of each offer's price, with its age if it is old on `today`.
std::vector<std::string> price_sources(const OfferComparison& comparison,
                                       std::chrono::year_month_day today);

/// Returns "64 x H100", and "64 x H100 (lambda)" if the GPU alone does not name the offer.
std::string choice_name(const OfferComparison& comparison, const PricedPlan& plan);
/// Returns by how many percent `value` exceeds `base` as both are printed: "12 %".
std::string difference_text(double value, double base);

/// Formats a run's duration and cost: "38.2 days and 187 k USD".
std::string bill_text(const Bill& bill);
/// Formats the expected duration with its range: "38.2 days (33 to 51)".
std::string time_range_text(const PricedPlan& plan);
/// Formats the expected cost with its range: "187 k (160 k to 250 k)".
std::string cost_range_text(const PricedPlan& plan);
/// Formats an hourly price without its unit: "2.50".
std::string price_text(DollarsPerHour price);
/// Formats the probability of meeting the limits: "93 %". Measured runs do not determine extreme
/// probabilities, so those read "<5 %" and ">95 %", with the requested confidence in place of 95 %
/// if it is higher.
std::string chance_text(const RunLimits& limits, double chance);

}  // namespace stepcast
