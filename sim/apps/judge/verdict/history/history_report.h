// Formats the history of a measured run as text and as JSON.
#pragma once

#include <string>

#include "sim/apps/judge/verdict/history/run_history.h"
#include "sim/base/answer/figures.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// Adds labeled lines about slowdowns, stalls, the end of the run and its bill. At Detail::kUsual,
/// there are at most five.
void add_history_lines(Document& document, const MeasuredRun& run, const RunHistory& history);

/// Returns a sentence such as "Steps take 35 % longer since step 1,201.", or "" if the run has no
/// lasting slowdown.
std::string slowdown_text(const RunHistory& history);

/// Returns an absent value if there is neither a series nor a projection.
Datum history_figures(const RunHistory& history);

}  // namespace stepcast
