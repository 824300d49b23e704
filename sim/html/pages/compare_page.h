// Two traces of one scenario as a page: where their steps differ.
#pragma once

#include <string>

#include "sim/trace/compare_traces.h"

namespace stepcast {

/// `a` and `b` are what the traces go by.
std::string compare_page(const std::string& a, const std::string& b,
                         const TraceComparison& comparison);

}  // namespace stepcast
