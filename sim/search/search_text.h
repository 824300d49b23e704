// Formats search results for people, as JSON or as CSV.
#pragma once

#include <string>

#include "sim/base/document/document.h"
#include "sim/search/search.h"

namespace stepcast {

/// Describes the recommended plan and the table of plans. `why` is the answer to --why, or empty.
/// It includes the charts "plans" and "more plans".
Document search_document(const SearchResult& result, Detail detail, const std::string& why = "");

/// Returns the statements about the extent of the search, one paragraph each.
std::vector<std::string> certificate_paragraphs(const SearchResult& result);

/// Returns a text that explains why a requested plan is or is not the best. It compares the best
/// plan of `why`, a search restricted to a partial plan such as "tp 4", with that of the
/// unrestricted search `result`.
std::string why_text(const SearchResult& result, const SearchResult& why);

/// Formats a search result as JSON, with the keys in tools/manual/json-output.md.
std::string search_json(const SearchResult& result);

/// Returns CSV with a row for every plan that was found, best first.
std::string search_csv(const SearchResult& result);

/// Returns the rest of a sentence that begins with "The plans": " use --set ...", with the
/// memory-saving `settings` and the reason for them.
std::string economies_text(const std::vector<std::string>& settings);

}  // namespace stepcast
