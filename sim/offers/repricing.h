// Ranks the choices of a finished comparison at other prices. A step time does not depend on the
// price, so this needs no simulation.
#pragma once

#include <string>
#include <vector>

#include "sim/offers/compare_offers.h"

namespace stepcast {

/// Makes `offer` a rental at the firm, undated `price` that the user has given in `source`, a flag
/// or a file.
void set_quoted_price(Offer& offer, DollarsPerHour price, const std::string& source);

/// Returns the choices of `comparison`, billed and ranked under `offers`, which replace its offers
/// index by index. The result lacks the parts that need a search at those prices: the savings, the
/// larger batches, the networks and the clusters that were left out. A new search may also find
/// better GPU counts.
OfferComparison repriced(OfferComparison comparison, std::vector<Offer> offers);

}  // namespace stepcast
