// Chooses the cluster and the number of GPUs for an RL run.
#pragma once

#include "sim/offers/compare_offers.h"
#include "sim/rl/rl_search.h"

namespace stepcast {

/// Does what compare_offers() does, for a question whose scenario has `rl`. The number of GPUs
/// doubles for as long as that can improve the choice.
OfferComparison compare_rl_offers(const OfferQuestion& question, const RlSearchOptions& options,
                                  const Library& library);

}  // namespace stepcast
