// The answer of a comparison of offers: its figures, its tables and the order of its sentences.
#pragma once

#include <chrono>
#include <vector>

#include "sim/apps/choose/offers/compare_offers.h"
#include "sim/base/answer/answer.h"

namespace stepcast {

/// The color indices for the recommended choice, for other choices that meet the deadline and
/// budget, and for choices that miss them.
inline constexpr std::size_t kRecommendedColour = 2, kAlternativeColour = 0, kMissingColour = 7;
std::size_t choice_colour(const OfferComparison& comparison, const PricedPlan& plan);

/// Returns the recommendation and all choices. The short text has only the most important caveats.
/// The age of a price is counted up to `today`. `comparison` must outlive the answer.
Answer offers_answer(const OfferComparison& comparison, std::chrono::year_month_day today);

/// Returns a table of the choices that can run. `columns` may show their figures and "remarks".
Table ranking_table(const OfferComparison& comparison, std::chrono::year_month_day today,
                    const std::vector<FigureColumn>& columns);

}  // namespace stepcast
