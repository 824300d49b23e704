// Loads GPU price offers from a JSON file (tools/manual/scenario.md), or from a table whose column
// names are the JSON keys. Also compares the prices that a user states with the catalog's.
#pragma once

#include <string>
#include <vector>

#include "sim/base/messages/note.h"
#include "sim/run/offer.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns whether load_offers() reads `path` as a table, which its extension decides.
bool is_quote_sheet(std::string path);

/// Checks that the topology named by `offer` can be loaded. If no such topology exists, throws
/// Error(kInput) with the offer's file and line.
void require_topology_of(const Offer& offer, const Library& library);

/// Returns all GPU price offers in the file `path`. Files ending in .csv, .tsv or .txt are read as
/// tables, and all others as JSON. Topology paths are relative to the file's directory. Throws
/// Error(kInput) listing all invalid entries, or Error(kIo) if the file cannot be read.
///
/// A table may be a vendor's quote (sim/apps/choose/offers/quotes/price_lists.h). `on_note` is
/// called for each ignored column or row, and for each assumption about an ambiguous cell.
std::vector<Offer> load_offers(const std::string& path, const Library& library,
                               const NoteListener& on_note = {});

/// Returns an on-demand offer at the topology's list price; the price is 0 if the topology has
/// none. A topology with a purchase price but no rental price gives an offer for owned GPUs
/// instead.
Offer offer_of_topology(const Topology& topology);
Offer offer_of_topology(const std::string& name_or_path, const Library& library);

/// Calls `warn` if the `rent` of one GPU of `topology` is far from the catalog's.
void check_rent(DollarsPerHour rent, const Topology& topology, const Library& library,
                const NoteListener& warn);

/// Calls `warn` if the rent or the capital of `offer` is far from the catalog's for its GPU, and
/// for each such price of a part. Does nothing if the offer's topology cannot be loaded.
void check_offer_prices(const Offer& offer, const Library& library, const NoteListener& warn);

}  // namespace stepcast
