// Formats a comparison of offers as text or JSON.
#pragma once

#include <chrono>
#include <string>

#include "sim/offers/compare_offers.h"

namespace stepcast {

/// Prices that are more than 90 days old on `today` are shown with their age.
std::string offers_table(const OfferComparison& comparison, std::chrono::year_month_day today);

/// tools/manual/json-output.md has the keys.
std::string offers_json(const OfferComparison& comparison);

}  // namespace stepcast
