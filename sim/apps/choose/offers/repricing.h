// Re-ranks a finished comparison of offers after their prices have changed. Step times do not
// depend on prices, so nothing is simulated again.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/choose/offers/compare_offers.h"

namespace stepcast {

/// Turns `offer` into a rental at the user's `price`, and clears its market price range and its
/// date. `source` names the flag or file that supplied the price.
void set_quoted_price(Offer& offer, DollarsPerHour price, const std::string& source);

/// Replaces each offer of `comparison` with the element of `offers` at the same index, and
/// recomputes the costs and the ranking. Drops the results that would need a new search: the
/// suggestions for saving money and for a larger batch size, the network comparison and the list of
/// omitted clusters. The GPU counts are kept, although a new search might find better counts.
OfferComparison repriced(OfferComparison comparison, std::vector<Offer> offers);

}  // namespace stepcast
