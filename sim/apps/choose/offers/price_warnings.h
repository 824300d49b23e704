// Compares the prices that a user states with the catalog's.
#pragma once

#include "sim/base/messages/note.h"
#include "sim/run/offer.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Calls `warn` if the `rent` of one GPU of `topology` is far from the catalog's.
void check_rent(DollarsPerHour rent, const Topology& topology, const Library& library,
                const NoteListener& warn);

/// Calls `warn` if the rent or the capital of `offer` is far from the catalog's for its GPU, and
/// for each such price of a part. Does nothing if the offer's topology cannot be loaded.
void check_offer_prices(const Offer& offer, const Library& library, const NoteListener& warn);

}  // namespace stepcast
