// HTML page for `stepcast explain`: the bottlenecks of a step as a tornado chart.
#pragma once

#include <string>

#include "sim/apps/choose/search/explain.h"

namespace stepcast {

std::string explain_page(const Scenario& scenario, const Explanation& explanation);

}  // namespace stepcast
