// What a search found as a web page: what `stepcast search` prints, with pictures.
#pragma once

#include <string>

#include "sim/search/search.h"

namespace stepcast {

std::string search_page(const SearchResult& result);

}  // namespace stepcast
