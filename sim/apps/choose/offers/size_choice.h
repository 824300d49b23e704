// Finds the best GPU count of every offer. The clusters of one call are searched independently,
// from the winners of earlier calls, so no result depends on how many CPU cores run the searches.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "sim/apps/choose/offers/compare_offers.h"
#include "sim/base/json_document.h"

namespace stepcast {

class SizeChoice {
 public:
  /// Keeps references to its arguments.
  SizeChoice(const Library& library, SharedPasses& shared) : library_(library), shared_(shared) {}

  /// Finds the best GPU count and plan for every offer of `question`, and stores them in
  /// `comparison.plans`. `comparison` must contain the same offers and no plans yet.
  void add_best(const OfferQuestion& question, OfferComparison& comparison);

  /// Searches the best choice in full, and then the GPU counts just below and just above it, and
  /// adds them to `comparison.plans`. Repeats as long as a neighboring count becomes the new best
  /// choice. Does not sort `comparison.plans`.
  void add_neighbors(const OfferQuestion& question, OfferComparison& comparison);

  /// Adds the cheapest searched GPU count within the limits, if it costs clearly less than every
  /// row within them.
  void add_cheapest(const OfferQuestion& question, OfferComparison& comparison);

 private:
  /// Gives the best choice the search of a question about its cluster and GPU count alone, and
  /// keeps the better plan.
  void search_winner(const OfferQuestion& question, OfferComparison& comparison);

  const Library& library_;
  SharedPasses& shared_;
  std::vector<Plan> seeds_;  ///< the best plan of each offer of earlier calls
  /// The results of the plan searches that add_best() ran, keyed by topology and GPU count.
  std::map<std::pair<std::string, std::int64_t>, JsonValue> searched_;
  /// The expected cost of each searched GPU count within the limits, for each offer.
  std::map<std::string, std::map<std::int64_t, Dollars>> costs_;
};

}  // namespace stepcast
