// Formats search results as a human-readable report, as JSON or as CSV.
#pragma once

#include <string>

#include "sim/apps/choose/search/search.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// Returns the report of a search: the recommended plan, the table of plans and, if verbose, the
/// charts "plans" and "more plans". `why` is the explanation that the --why flag requested (see
/// why_text()), or empty.
Document search_document(const SearchResult& result, Detail detail, const std::string& why = "");

/// Returns paragraphs that describe how thorough the search was: how many plans it examined,
/// whether a better plan may exist, and which techniques it did not try.
std::vector<std::string> certificate_paragraphs(const SearchResult& result);

/// Explains why the plan that the user asked about is or is not the best. `why` is the result of a
/// search restricted to the user's partial plan, such as "tp 4". Its best plan is compared with the
/// best plan of the unrestricted search, `result`.
std::string why_text(const SearchResult& result, const SearchResult& why);

/// Formats a search result as JSON, with the keys in tools/manual/json-output.md.
std::string search_json(const SearchResult& result);

/// Returns CSV with a row for every plan that was found, best first.
std::string search_csv(const SearchResult& result);

/// Returns the text " use --set ...; without that, ...", which lists the memory-saving `settings`
/// and explains why they are needed. Callers prepend a subject such as "The plans on 8 GPUs".
std::string economies_text(const std::vector<std::string>& settings);

}  // namespace stepcast
