// Builds the text or HTML report of a predicted step: a short summary, followed by the detailed
// breakdown.
#pragma once

#include <functional>
#include <vector>

#include "sim/base/document/document.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Returns the full report. `more` holds extra lines for the summary at its top, and the callback
/// `add_to_answer` can append blocks to that summary. The document has placeholders for the charts
/// "cards", "pictures", "links", "memory" and "run".
Document report_document(const Scenario& scenario, const Report& report, Detail detail,
                         const LabeledLines& more = {},
                         const std::function<void(Document&)>& add_to_answer = {});

/// Adds the sections that follow the summary in report_document(), unless `document` has the usual
/// detail.
void add_step_details(Document& document, const Scenario& scenario, const Report& report);

/// Returns only those sections.
Document details_document(const Scenario& scenario, const Report& report, Detail detail);

/// Returns the document for a memory-only report, as produced by memory_report().
Document memory_document(const Scenario& scenario, const Report& report, Detail detail);

/// Adds the links that limit first, their utilization, and the traffic that they carry.
void add_hot_links(Document& document, const std::vector<HotLink>& links);

/// Adds a table of the largest tensors that are allocated when the most loaded stage reaches its
/// peak memory.
void add_peak(Document& document, const Report& report);

/// Formats the step time with its prediction interval and how well its inputs are known (Grade),
/// such as "2.1 s (90 %: 1.7 s to 2.8 s, fitted)".
std::string step_time_text(const Report& report);

/// Returns the entries of the step-time breakdown that are large enough to show, each with its
/// index in the chart's color palette. These are the waiting times if `is_idle` is set, and
/// otherwise the compute times.
std::vector<std::pair<Share, std::size_t>> shown_shares(const Report& report, bool is_idle);

}  // namespace stepcast
