// HTML page that compares GPU price offers: the recommended offer, the alternatives and the
// assumptions.
#pragma once

#include <chrono>
#include <span>
#include <string>

#include "sim/apps/choose/offers/compare_offers.h"

namespace stepcast {

/// Returns an HTML page that compares the cost of a training run under several GPU price offers.
/// The age of each price is counted up to `today`. `printed` is as for document_of().
std::string offers_page(const OfferComparison& compared, std::chrono::year_month_day today,
                        std::span<const Note> printed);

}  // namespace stepcast
