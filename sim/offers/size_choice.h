// Finds the best GPU count of every offer: roughly for all, and in full for those that can win. A
// cluster's search knows nothing of the others, and no result depends on the number of cores.
#pragma once

#include "sim/offers/compare_offers.h"

namespace stepcast {

/// Adds the best choice of every offer, the winner's next smaller and larger count, and the choices
/// of small GPUs to `comparison`, which must not have any yet. Leaves them unsorted.
void choose_sizes(const OfferQuestion& question, const Library& library,
                  OfferComparison& comparison);

}  // namespace stepcast
