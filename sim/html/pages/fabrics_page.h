// The page from which an architect chooses a network: a picture of the recommended one, the prices
// against the step times, and its parts.
#pragma once

#include <string>

#include "sim/base/document/document.h"
#include "sim/html/pages/page.h"
#include "sim/offers/fabric_choice.h"

namespace stepcast {

/// Plots the price of each network against its step time: the figure "networks" of a document.
void add_price_plot(Page& page, const FabricComparison& comparison);

/// Returns the page of a comparison. It simulates the chosen network's step several times, to find
/// the time that each network level loses.
std::string fabrics_page(const FabricComparison& comparison);
/// Like the overload above, but takes the page's text from `document`, which must begin with a
/// title and include the chart "networks".
std::string fabrics_page(const FabricComparison& comparison, const Document& document);

}  // namespace stepcast
