// Formats the suggested edits to a captured training script as text and as JSON.
#pragma once

#include <string>

#include "sim/apps/choose/advice/advice.h"
#include "sim/base/answer/figures.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// Returns a clause such as "3 edits make the step about 8.2 times as fast".
std::string advice_headline(const Advice& advice);

/// Returns a semicolon-separated list of the suggested script edits that have a predicted gain,
/// each with its source lines.
std::string edits_text(const Advice& advice);

/// Returns the rows that Advice::patch() covers, such as "rows 2 and 5".
std::string patched_rows_text(const Advice& advice);

/// Appends the advice to `document`: the table of edits, a note on each edit, and the list of
/// aspects that were not analyzed, such as data loading.
void add_advice(Document& document, const Advice& advice);

Figures advice_figures(const Advice& advice);

}  // namespace stepcast
