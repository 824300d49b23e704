// The answer that compares two traces of one scenario, with the charts of its page.
#pragma once

#include <string>

#include "sim/base/answer/answer.h"
#include "sim/trace/compare_traces.h"

namespace stepcast {

/// `a` and `b` are the display names of the traces. `comparison` must outlive the answer.
Answer traces_answer(const std::string& a, const std::string& b, const TraceComparison& comparison);

}  // namespace stepcast
