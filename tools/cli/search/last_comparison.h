// Stores the most recent search of this process, so that the worker of `stepcast serve` needs no
// new search when the user edits a price or opens another row.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "sim/base/json_document.h"

namespace stepcast {
struct OfferComparison;
struct ScenarioSource;
}  // namespace stepcast

namespace stepcast::cli {

void keep_rows(std::vector<ScenarioSource> rows);

/// Returns the scenario that `--row row -o FILE` would have saved, or "" if it is not stored.
std::string scenario_of_kept_row(std::int64_t row);

void keep_comparison(OfferComparison comparison, std::chrono::year_month_day today);

/// Re-ranks the stored comparison with new prices. `prices` maps a topology to USD per GPU hour, or
/// to null for its list price. Topologies not in `prices` keep the price used in the search.
///
/// Returns a JSON object with the text of `search --json` in "output" and the HTML of --report in
/// "report". Throws Error(kUsage) if no comparison is stored, and Error(kInput) for an invalid
/// price.
std::string reprice_kept_comparison(const JsonValue& prices);

}  // namespace stepcast::cli
