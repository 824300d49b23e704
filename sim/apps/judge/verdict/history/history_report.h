// Formats the history of a measured run as text and as JSON.
#pragma once

#include <string>

#include "sim/apps/judge/verdict/history/run_history.h"
#include "sim/base/document/document.h"
#include "sim/base/json_writer.h"

namespace stepcast {

/// Adds labeled lines about slowdowns, stalls, the end of the run and its bill. At Detail::kUsual,
/// there are at most five.
void add_history_lines(Document& document, const MeasuredRun& run, const RunHistory& history);

/// Returns a sentence such as "Steps take 35 % longer since step 1,201.", or "" if the run has no
/// lasting slowdown.
std::string slowdown_text(const RunHistory& history);

/// Writes the member "history" of the current object, if there is a series or a projection.
void write_history(JsonWriter& json, const RunHistory& history);

}  // namespace stepcast
