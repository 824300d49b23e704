// HTML page that compares two traces of one scenario.
#pragma once

#include <string>

#include "sim/trace/compare_traces.h"

namespace stepcast {

/// Returns an HTML page that compares two traces. `a` and `b` are the display names of the traces.
std::string compare_page(const std::string& a, const std::string& b,
                         const TraceComparison& comparison);

}  // namespace stepcast
