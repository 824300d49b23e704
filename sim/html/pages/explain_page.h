// What a step is bound by, as a web page: what `stepcast explain` prints, as a tornado.
#pragma once

#include <string>

#include "sim/search/explain.h"

namespace stepcast {

std::string explain_page(const Scenario& scenario, const Explanation& explanation);

}  // namespace stepcast
