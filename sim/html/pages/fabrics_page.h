// The page from which an architect chooses a network: its price against the step time.
#pragma once

#include <string>

#include "sim/html/pages/page.h"
#include "sim/offers/fabric_choice.h"

namespace stepcast {

/// Draws the figure of add_fabrics().
void add_price_plot(Page& page, const FabricComparison& comparison);

std::string fabrics_page(const FabricComparison& comparison);

}  // namespace stepcast
