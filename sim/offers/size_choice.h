// Finds the best GPU count of every offer. Each cluster is searched independently, so no result
// depends on how many CPU cores run the searches.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "sim/base/json_document.h"
#include "sim/offers/compare_offers.h"

namespace stepcast {

class SizeChoice {
 public:
  /// Keeps references to its arguments.
  SizeChoice(const Library& library, SharedPasses& shared) : library_(library), shared_(shared) {}

  /// Adds the best choice of every offer of `question` to `comparison`, which has these offers and
  /// no choices yet.
  void add_best(const OfferQuestion& question, OfferComparison& comparison);

  /// Adds the next smaller and the next larger count of the best choice, each with a plan search.
  /// If one of them is better, it adds that one's neighbors too. Leaves the choices unsorted.
  void add_neighbors(const OfferQuestion& question, OfferComparison& comparison);

 private:
  const Library& library_;
  SharedPasses& shared_;
  /// What the plan searches of add_best() have found, by topology and GPU count.
  std::map<std::pair<std::string, std::int64_t>, JsonValue> searched_;
};

}  // namespace stepcast
