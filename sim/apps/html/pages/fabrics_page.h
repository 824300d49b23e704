// HTML page that compares networks. It shows a drawing of the recommended network, a plot of price
// against step time for all networks, and the recommended network's parts list.
#pragma once

#include <string>

#include "sim/apps/choose/offers/fabric_choice.h"
#include "sim/apps/html/pages/page.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// Adds a plot of each network's price against its step time. This draws the Document::Figure named
/// "networks".
void add_price_plot(Page& page, const FabricComparison& comparison);

/// Returns the HTML page for a comparison of networks. `document` must begin with a title and
/// include the chart "networks". This simulates a step on the chosen network several times, to find
/// the time lost at each network level.
std::string fabrics_page(const FabricComparison& comparison, const Document& document);

}  // namespace stepcast
