// Charts a measured run against its prediction.
#pragma once

#include "sim/apps/html/pages/page.h"
#include "sim/apps/judge/verdict/history/run_history.h"

namespace stepcast {

/// Adds a chart of the step times and one of the peak memory, as far as they were measured, each
/// against its predicted 90 % interval. Their size is bounded for a log of any length.
void add_run_chart(Page& page, const MeasuredRun& run, const RunHistory& history);

}  // namespace stepcast
