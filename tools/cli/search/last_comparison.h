// Keeps this process's last comparison of clusters, so that the worker of `stepcast serve` can rank
// it again while the user types a price.
#pragma once

#include <chrono>
#include <string>

#include "sim/base/json_document.h"

namespace stepcast {
struct OfferComparison;
}

namespace stepcast::cli {

void keep_comparison(OfferComparison comparison, std::chrono::year_month_day today);

/// Returns a JSON object whose "output" and "report" are the texts of `search --json` and --report
/// for the kept comparison at `prices`. That object has USD per GPU hour by topology, or null for
/// the list price; other topologies keep the price of the search. Throws Error(kUsage) without a
/// comparison, and Error(kInput) for an invalid price.
std::string reprice_kept_comparison(const JsonValue& prices);

}  // namespace stepcast::cli
