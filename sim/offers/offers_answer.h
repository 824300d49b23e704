// The short answer of a comparison of offers. offers_text.h adds its details.
#pragma once

#include <chrono>

#include "sim/base/document/document.h"
#include "sim/offers/choice_notes.h"

namespace stepcast {

/// The colors of the recommended choice, of the others within the limits, and of the rest.
inline constexpr std::size_t kRecommendedColour = 2, kAlternativeColour = 0, kMissingColour = 7;
std::size_t choice_colour(const OfferComparison& comparison, const PricedPlan& plan);

/// Adds the recommendation, the table that it follows from, and what could change it.
void add_offers_answer(Document& document, const OfferComparison& comparison,
                       std::chrono::year_month_day today);

}  // namespace stepcast
