// Chooses the cluster and the number of GPUs for an RL run.
#pragma once

#include "sim/apps/choose/offers/compare_offers.h"
#include "sim/apps/rl/rl/rl_search.h"

namespace stepcast {

/// Compares GPU rental offers for an RL scenario, as compare_offers() does for ordinary training.
/// For each offer, it doubles the GPU count as long as the result improves.
OfferComparison compare_rl_offers(const OfferQuestion& question, const RlSearchOptions& options,
                                  const Library& library);

}  // namespace stepcast
