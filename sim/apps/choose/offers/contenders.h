// Decides which offers get a plan search, for any kind of workload. If the user specified offers,
// all of them are searched. Otherwise only the catalog clusters that can rank first are searched.
// README.md describes the method.
//
// The catalog is searched by best-first branch and bound. On n GPUs, a cluster's optimistic step
// time is the largest of
//
//   the model's FLOPs / (n * peak FLOP/s)
//   c * kernel time on one GPU / n
//   c * x * the lowest step-time bound ("floor") of any plan on n GPUs
//
// where c is kMostFavorableCorrection, and x is the lowest ratio of expected step time to floor
// among the clusters searched so far. A cluster's "hope" is the best RankingKey that its optimistic
// step time achieves for any n. A longer step never ranks better, so a cluster is skipped if its
// hope is worse than the best choice so far. The factors c and x are estimates, so this pruning is
// a heuristic.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "sim/apps/choose/offers/compare_offers.h"

namespace stepcast {

/// A callback that finds and prices plans for the offers in `question`, and appends them to
/// `comparison`. `comparison.offers` must hold the same offers.
using ChoiceFinder =
    std::function<void(const OfferQuestion& question, OfferComparison& comparison)>;

/// A callback that returns a lower bound on the step time on `gpus` GPUs of `topology`, or 0 if
/// none is known. If `gpus` is nullopt, it returns a lower bound on the GPU-seconds per step for
/// any GPU count, which is quicker to compute. `question` holds the scenario to use on that
/// topology.
using StepFloor = std::function<Seconds(const OfferQuestion& question, const std::string& topology,
                                        std::optional<std::int64_t> gpus)>;

/// Calls `find` to search plans for each offer in `question`, and for each cluster of the built-in
/// catalog that could turn out to be the best. Adds the plans, unsorted, to `comparison`, which
/// must have none yet. `floor` provides lower bounds on the step time for skipping clusters. If it
/// is empty, the bounds use only the model's FLOPs, so more clusters are searched.
void add_choices(const OfferQuestion& question, OfferComparison& comparison,
                 const ChoiceFinder& find, const StepFloor& floor = {});

/// Returns a copy of the query `question` that compares only `offers`, and no clusters from the
/// built-in catalog. If the first offer's GPU lacks bf16, the copy uses the fp16 variant of the
/// scenario for all offers. The caller must therefore not mix GPUs with and without bf16.
OfferQuestion question_about(std::vector<Offer> offers, const OfferQuestion& question);

/// Returns the best-ranked element of `comparison.plans`, which may be unsorted but must not be
/// empty.
const PricedPlan& best_choice_of(const OfferComparison& comparison);

/// Adds a row for the cheapest of `comparison.answers` within the limits, if it costs clearly less
/// than every row within them. `can_show` tells by its index whether an answer may become a row.
void add_cheapest_answer(OfferComparison& comparison,
                         const std::function<bool(std::size_t)>& can_show = {});

}  // namespace stepcast
