// A search for people, and for programs.
#pragma once

#include <string>

#include "sim/search/search.h"

namespace stepcast {

/// The plans that count, the scenario's own beside them, what was left out and why, and the best
/// plan as a scenario has it.
std::string search_table(const SearchResult& result);

/// How many plans were looked at, and what can't be missing. Lines that begin with two spaces.
std::string certificate_text(const SearchResult& result);

/// The plan of `why` against the best one: `why` was searched with that pattern.
std::string why_text(const SearchResult& result, const SearchResult& why);

/// scenarios/README.md has the keys.
std::string search_json(const SearchResult& result);

/// Returns a row for every plan that was found, best first.
std::string search_csv(const SearchResult& result);

}  // namespace stepcast
