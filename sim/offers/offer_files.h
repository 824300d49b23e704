// Loads offers from JSON (tools/manual/scenario.md), or from a table with those keys as columns.
#pragma once

#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/run/offer.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Throws Error(kInput), with the file and the line of `offer`, if its topology is not shipped.
void require_topology_of(const Offer& offer, const Library& library);

/// Returns all GPU price offers in a file; .csv and .tsv files are tables. Topology paths are
/// relative to the file's directory. Throws Error: kInput with every error, kIo if the file can't
/// be read. A table may be a vendor's quote (sim/offers/price_lists.h); `on_note` gets a message
/// for each column or row that is ignored, and for each assumption about an ambiguous cell.
std::vector<Offer> load_offers(const std::string& path, const Library& library,
                               const NoteListener& on_note = {});

/// Returns the on-demand offer at the price of a topology, which is 0 if it has none.
Offer offer_of_topology(const Topology& topology);
Offer offer_of_topology(const std::string& name_or_path, const Library& library);

}  // namespace stepcast
