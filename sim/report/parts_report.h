// The text and the figures of a network's parts list, and of the catalog of parts.
#pragma once

#include <string>
#include <vector>

#include "sim/base/answer/figures.h"
#include "sim/base/document/document.h"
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

/// Returns one row for each entry, without totals.
std::vector<Figures> parts_csv_rows(const PartsList& list);

/// Returns the entries and their totals, with the list's warnings and notes.
Figures parts_figures(const PartsList& list);

/// Returns a one-line description of a catalog part, including its price and the price's date and
/// source.
std::string catalog_part_text(const NetworkPart& part);
Figures catalog_part_figures(const NetworkPart& part);

}  // namespace stepcast
