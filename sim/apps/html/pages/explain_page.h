// HTML page for `stepcast explain`: the bottlenecks of a step as a tornado chart.
#pragma once

#include <string>

#include "sim/apps/choose/search/explain.h"

namespace stepcast {

/// `document` is that of explanation_answer().
std::string explain_page(const Document& document, const Explanation& explanation);

}  // namespace stepcast
