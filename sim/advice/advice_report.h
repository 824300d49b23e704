// Prints the edits of a captured script.
#pragma once

#include <string>

#include "sim/advice/advice.h"
#include "sim/base/document/document.h"
#include "sim/base/json_writer.h"

namespace stepcast {

/// Returns a clause such as "3 edits make the step about 8.2 times as fast".
std::string advice_headline(const Advice& advice);

/// Returns the edits that have a predicted gain, with their source lines, separated by semicolons.
std::string edits_text(const Advice& advice);

/// Adds the table of edits, their notes, and what was not checked.
void add_advice(Document& document, const Advice& advice);

/// Writes the member "advice".
void write_advice(JsonWriter& json, const Advice& advice);

}  // namespace stepcast
