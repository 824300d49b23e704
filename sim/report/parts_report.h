// Formats the parts list of a network, and the catalog of parts, as text, HTML, CSV and JSON.
#pragma once

#include <string>
#include <vector>

#include "sim/base/document/document.h"
#include "sim/base/json_writer.h"
#include "sim/topology/parts/parts_list.h"

namespace stepcast {

/// Adds each warning of `list` as a paragraph. In HTML output, they have the CSS class "warnings".
void add_parts_warnings(Document& document, const PartsList& list);

/// Adds a table of the network's parts with their total price and power. Servers and NICs are
/// listed separately and are not included in the total. Adds nothing for an empty list.
void add_parts_list(Document& document, const PartsList& list);

/// Returns the source of each part's price, such as "qm9700: median of five resellers". Parts
/// without a price source are skipped.
std::vector<std::string> part_price_sources(const PartsList& list);

/// Formats the parts list as CSV, with a header and one row per entry. It has no totals.
std::string parts_csv(const PartsList& list);

/// Writes the member "parts" of the current JSON object.
void write_parts(JsonWriter& json, const PartsList& list);

/// Returns a one-line description of a catalog part, including its price and the price's date and
/// source.
std::string catalog_part_text(const NetworkPart& part);
/// Writes one item of the hardware catalog, such as a switch or a cable, as a JSON object.
void write_catalog_part(JsonWriter& json, const NetworkPart& part);

}  // namespace stepcast
