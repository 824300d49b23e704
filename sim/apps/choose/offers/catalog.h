// The catalog: the clusters that have a list price. If the user names no cluster, the search
// chooses among these.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/base/messages/note.h"
#include "sim/run/offer.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct Listing {
  Topology topology;
  /// An on-demand rental at the list price, limited to the number of GPUs that providers rent out.
  Offer offer;

  /// Returns the maximum number of GPUs that can be rented, or 0 if no provider offers this
  /// cluster.
  std::int64_t max_gpus() const;
};

/// Returns the catalog of clusters in `library`. The topologies that are compared by default
/// (Topology::is_current) come first, followed by the others that have both a rental price and a
/// `rented_up_to` limit. A topology with invalid files is omitted and reported in `warnings`.
std::vector<Listing> listings_of(const Library& library, std::vector<Note>& warnings);

/// Returns whether `other` dominates `listing`, so that a search can skip `listing`. This requires
/// the same GPU model, at least as many rentable GPUs, an interconnect at least as fast, and a
/// price that is no higher.
bool outclasses(const Listing& other, const Listing& listing);

}  // namespace stepcast
