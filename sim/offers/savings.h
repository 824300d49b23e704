// Prices the changes to a question that the search may not make, because they affect the training
// or the user's file: padding-free batches, FP8, packing and a larger batch.
#pragma once

#include "sim/offers/compare_offers.h"

namespace stepcast {

/// Sets PricedPlan::larger_batch and completes `comparison.savings`. The choices must be ranked.
void add_savings(const OfferQuestion& question, const Library& library,
                 OfferComparison& comparison);

/// Adds what the edits of a captured script save on the GPUs of the first choice.
void add_saving_of_edits(OfferComparison& comparison);

}  // namespace stepcast
