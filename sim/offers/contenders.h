// Decides which offers of a comparison are searched, whatever the kind of its workload: all that
// the user has named, or those of the catalog that can win. README.md describes the method.
//
// The catalog is searched by best-first branch and bound. A "floor" is a lower bound on the step
// time. On n GPUs, a cluster's optimistic step time is the largest of
//
//   the model's FLOPs / (n * peak FLOP/s)
//   c * kernel time on one GPU / n
//   c * x * the lowest bound of any plan on n GPUs
//
// where c is kMostFavorableCorrection, and x the lowest ratio of expected step to floor on the
// clusters searched so far. A cluster's "hope" is the best RankingKey of that time over all n. A
// longer step never ranks better, so a cluster whose hope loses to the best choice is skipped. The
// factors c and x are estimates, so this pruning is a heuristic.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "sim/offers/compare_offers.h"

namespace stepcast {

/// Adds the choices for the offers of `question` to a comparison that has these offers.
using ChoiceFinder =
    std::function<void(const OfferQuestion& question, OfferComparison& comparison)>;

/// Returns a lower bound on the step time on `gpus` GPUs of `topology`, or 0 if none is known.
/// Without `gpus`, it bounds the GPU-seconds of a step for any count, which is quicker to compute.
/// `question` has the scenario for that topology.
using StepFloor = std::function<Seconds(const OfferQuestion& question, const std::string& topology,
                                        std::optional<std::int64_t> gpus)>;

/// Fills `comparison`, which has no choices yet, with the choices that `find` returns for the
/// offers of `question` and for the contenders of its catalog. Leaves them unsorted. Without
/// `floor`, the model's FLOPs alone rule clusters out, so that more are searched.
void add_choices(const OfferQuestion& question, OfferComparison& comparison,
                 const ChoiceFinder& find, const StepFloor& floor = {});

/// Returns a copy of `question` that has only `offers` and no catalog. Its scenario suits their
/// GPUs, so either all or none of those GPUs must support bf16.
OfferQuestion question_about(std::vector<Offer> offers, const OfferQuestion& question);

/// Returns the best-ranked choice of `comparison`. Its choices may be unsorted, but not empty.
const PricedPlan& best_choice_of(const OfferComparison& comparison);

}  // namespace stepcast
