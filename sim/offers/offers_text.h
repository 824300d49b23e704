// Formats a comparison of offers as text or JSON.
#pragma once

#include <chrono>
#include <string>

#include "sim/offers/compare_offers.h"

namespace stepcast {

/// Formats a comparison of GPU price offers as a text table. Prices that are more than 90 days old
/// on `today` are shown with their age.
std::string offers_table(const OfferComparison& comparison, std::chrono::year_month_day today);

/// Formats a comparison of GPU price offers as JSON, with the keys in tools/manual/json-output.md.
std::string offers_json(const OfferComparison& comparison);

}  // namespace stepcast
