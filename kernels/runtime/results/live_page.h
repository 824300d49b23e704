// A live run as a page: its losses, steps and memory, and the prediction beside them.
#pragma once

#include <string>

#include "kernels/runtime/results/live_report.h"

namespace stepcast {

std::string live_page(const LiveRun& run);

}  // namespace stepcast
