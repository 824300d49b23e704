// Generates the text that explains the result of an offer comparison. The terminal, HTML and JSON
// outputs all use it.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "sim/apps/choose/offers/compare_offers.h"
#include "sim/base/text/human_text.h"

namespace stepcast {

/// Returns the prediction of `plan`, which must not be refused.
inline const Report& report_of(const OfferComparison& comparison, const PricedPlan& plan) {
  return *comparison.answers[plan.answer].best->report;
}

/// Returns a short recommendation. If no offer meets the deadline and budget, describes the offer
/// that comes closest, and what fraction of the training run the budget would pay for.
std::string summary_text(const OfferComparison& comparison);

/// Describes the job of the best choice, which must exist: "For Llama 3 8B, 1 T tokens, ...".
std::string priced_job_text(const OfferComparison& comparison);

/// Returns a sentence that splits the time of `plan` into training and the allowance for delays, or
/// "" if there is no allowance.
std::string allowance_line(const PricedPlan& plan);

/// Formats the 80 % range of the duration of `plan`, which must not be refused: "6.30 to 10.4
/// days".
std::string likely_duration_text(const OfferComparison& comparison, const PricedPlan& plan);

/// Returns sentences on owned GPUs, payments, rejected offers and memory-saving settings.
std::vector<std::string> offer_notes(const OfferComparison& comparison);

/// Returns a phrase that explains why `plan` won or lost. `plan` must be an element of
/// `comparison.plans` whose `refused` field is empty.
std::string reason_text(const OfferComparison& comparison, const PricedPlan& plan);

/// Returns a sentence for each suggested way to lower the cost (`comparison.savings`).
std::vector<std::string> saving_lines(const OfferComparison& comparison);

struct DecisionSection {
  std::string title;
  std::vector<std::string> lines;
};
/// Returns the report sections that support the recommendation: possible savings, offers that may
/// be cheaper, renting versus buying, assumptions, what to measure before signing, and omitted
/// clusters. Empty sections are dropped.
std::vector<DecisionSection> decision_sections(const OfferComparison& comparison,
                                               std::chrono::year_month_day today);

inline constexpr int kFreshDays = 90;
/// Returns the age of the offer's price, such as "106 days old". Returns an empty string if the
/// price is undated or at most kFreshDays old.
std::string age_text(const Offer& offer, std::chrono::year_month_day today);

/// Returns one line per offer with the date and source of its price. The line also gives the
/// price's age if that exceeds 90 days on `today`.
std::vector<std::string> price_sources(const OfferComparison& comparison,
                                       std::chrono::year_month_day today);

/// Returns the display name of `plan`, such as "64 x H100". Appends the offer's name, as in "64 x
/// H100 (lambda)", if the GPU model alone does not identify the offer.
std::string choice_name(const OfferComparison& comparison, const PricedPlan& plan);
/// Formats the absolute difference between `value` and `base` as a percentage of `base`, such as
/// "12 %". Both are first rounded as for display, so that the result agrees with the printed
/// numbers.
std::string difference_text(double value, double base);

/// Formats a run's duration and cost: "38.2 days and 187 k USD".
std::string bill_text(const Bill& bill);
/// Formats an hourly price without its unit: "2.50".
std::string price_text(DollarsPerHour price);
/// Formats the probability of meeting the deadline and budget, such as "93 %". Extreme
/// probabilities cannot be estimated reliably from the measured runs, so they are shown as "<5 %"
/// or ">95 %". If `limits.confidence` exceeds 95 %, it replaces 95 % as the upper cutoff.
std::string chance_text(const RunLimits& limits, double chance);

}  // namespace stepcast
