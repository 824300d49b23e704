// The answer of a plan search.
#pragma once

#include <string>

#include "sim/apps/choose/search/search.h"
#include "sim/base/answer/answer.h"

namespace stepcast {

/// Returns the recommended plan and its alternatives. The verbose document has the charts "plans"
/// and "more plans". `why` is the text of why_text(), or empty. `result` must outlive the answer.
Answer search_answer(const SearchResult& result, const std::string& why = "");

/// Returns paragraphs that describe how thorough the search was: how many plans it examined,
/// whether a better plan may exist, and which techniques it did not try.
std::vector<std::string> certificate_paragraphs(const SearchResult& result);

/// Explains why the plan that the user asked about is or is not the best. `why` is the result of a
/// search restricted to the user's partial plan, such as "tp 4". Its best plan is compared with the
/// best plan of the unrestricted search, `result`.
std::string why_text(const SearchResult& result, const SearchResult& why);

}  // namespace stepcast
