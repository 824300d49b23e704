// Estimates the savings from padding-free batches, FP8, sequence packing and a larger batch. The
// search does not apply these changes itself, because they affect the training or the user's file.
#pragma once

#include "sim/apps/choose/offers/compare_offers.h"

namespace stepcast {

/// Adds to `comparison.savings` the changes that would make the top-ranked plan cheaper, and sets
/// PricedPlan::larger_batch where a larger global batch would shorten a run. `comparison.plans`
/// must already be ranked.
void add_savings(const OfferQuestion& question, const Library& library,
                 OfferComparison& comparison);

/// For a workload captured from a training script, computes the cost of the top-ranked choice with
/// the suggested script edits applied, and adds it to `comparison.savings`.
void add_saving_of_edits(OfferComparison& comparison);

}  // namespace stepcast
