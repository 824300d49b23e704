// Decides which offers of a comparison are searched, whatever the kind of its workload: all that
// the user has named, or those of the catalog that can win. README.md describes the method.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "sim/offers/compare_offers.h"

namespace stepcast {

/// Adds the choices for the offers of `question` to a comparison that has these offers.
using ChoiceFinder =
    std::function<void(const OfferQuestion& question, OfferComparison& comparison)>;

/// Returns a time that a step on `gpus` GPUs of `topology` needs at least, or 0 if it knows none.
/// Without `gpus`, that is the time summed over any number of GPUs, which is quicker to find.
/// `question` has the scenario for that topology.
using StepFloor = std::function<Seconds(const OfferQuestion& question, const std::string& topology,
                                        std::optional<std::int64_t> gpus)>;

/// Fills `comparison`, which has no choices yet, with the choices that `find` returns for the
/// offers of `question` and for the contenders of its catalog. Leaves them unsorted. Without
/// `floor`, the model's FLOPs alone rule clusters out, so that more are searched.
void add_choices(const OfferQuestion& question, OfferComparison& comparison,
                 const ChoiceFinder& find, const StepFloor& floor = {});

/// Returns `question` without a catalog, for `offers` alone and with the scenario for their GPUs,
/// of which all or none must have bf16.
OfferQuestion question_about(std::vector<Offer> offers, const OfferQuestion& question);

/// Returns the first of the unsorted choices of `comparison`, which must have one.
const PricedPlan& best_choice_of(const OfferComparison& comparison);

}  // namespace stepcast
