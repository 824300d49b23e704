// The catalog: the clusters that have a list price. If the user names no cluster, the search
// chooses among these.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/run/offer.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct Listing {
  Topology topology;
  Offer offer;  ///< on demand at the list price, and limited to the size that is rented out

  /// Returns the most GPUs that can be rented, which is 0 if providers do not have this cluster.
  std::int64_t max_gpus() const;
};

/// Returns the topologies that have a rent, and are `current` or state `rented_up_to`. The current
/// ones come first. A topology whose files have an error is left out, and gets a line in
/// `warnings`.
std::vector<Listing> listings_of(const Library& library, std::vector<Note>& warnings);

/// Returns whether `other` has the same GPU as `listing`, is rented in the same sizes, and is at
/// least as well connected for at most the same price. No job then needs `listing`.
bool outclasses(const Listing& other, const Listing& listing);

}  // namespace stepcast
