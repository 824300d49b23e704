// A live run as a page: its losses, steps and memory, and the prediction beside them.
#pragma once

#include <string>

#include "tools/cli/live/live_report.h"

namespace stepcast::cli {

std::string live_page(const LiveRun& run);

}  // namespace stepcast::cli
