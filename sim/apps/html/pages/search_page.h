// HTML page for `stepcast search`: the results with charts.
#pragma once

#include <string>

#include "sim/apps/choose/search/search.h"

namespace stepcast {

std::string search_page(const SearchResult& result);

}  // namespace stepcast
