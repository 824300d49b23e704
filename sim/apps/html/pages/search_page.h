// HTML page for `stepcast search`: the results with charts.
#pragma once

#include <string>

#include "sim/apps/choose/search/search.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// Renders `document`, which is that of search_answer(result).
std::string search_page(const SearchResult& result, const Document& document);

}  // namespace stepcast
