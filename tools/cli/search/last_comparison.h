// Stores the most recent cluster comparison of this process, so that the worker of `stepcast serve`
// can re-rank the clusters without a new search while the user edits a price.
#pragma once

#include <chrono>
#include <string>

#include "sim/base/json_document.h"

namespace stepcast {
struct OfferComparison;
}

namespace stepcast::cli {

void keep_comparison(OfferComparison comparison, std::chrono::year_month_day today);

/// Re-ranks the stored comparison with new prices. `prices` maps a topology to USD per GPU hour, or
/// to null for its list price. Topologies not in `prices` keep the price used in the search.
///
/// Returns a JSON object with the text of `search --json` in "output" and the HTML of --report in
/// "report". Throws Error(kUsage) if no comparison is stored, and Error(kInput) for an invalid
/// price.
std::string reprice_kept_comparison(const JsonValue& prices);

}  // namespace stepcast::cli
