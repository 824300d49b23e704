// Builds the text or HTML report of a predicted step: first the answer, then its breakdown.
#pragma once

#include <functional>
#include <vector>

#include "sim/base/document/document.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Returns the full report. `more` has further lines for the answer, and `add_to_answer` adds
/// blocks at its end. The document has slots for the charts "answer", "timeline", "links", "memory"
/// and "run".
Document report_document(const Scenario& scenario, const Report& report, Detail detail,
                         const LabeledLines& more = {},
                         const std::function<void(Document&)>& add_to_answer = {});

/// Describes a report of memory alone.
Document memory_document(const Scenario& scenario, const Report& report, Detail detail);

/// Adds the largest tensors at the peak of the most loaded stage.
void add_peak(Document& document, const Report& report);

/// Formats the step time with its interval and grade: "2.1 s (90 %: 1.7 s to 2.8 s, fitted)".
std::string step_time_text(const Report& report);

/// Returns the shares of the step that a report shows, those of kernels or those of waits, each
/// with its color.
std::vector<std::pair<Share, std::size_t>> shown_shares(const Report& report, bool is_idle);

}  // namespace stepcast
