// Formats the assessments of measured runs as text, as a page and as JSON.
#pragma once

#include <span>
#include <string>

#include "sim/apps/judge/verdict/assessment.h"
#include "sim/base/answer/figures.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// Returns the name of a run with its verdict. Memory is mentioned if the run has no time, ran out
/// of memory, or has a peak outside the interval.
std::string run_verdict_text(const Assessment& assessment);

/// Returns whether an answer should be about the first run, because it is a run of the job.
inline bool is_about_run(std::span<const Assessment> all) {
  return !all.empty() && all.front().run->is_of_job;
}

/// Returns the answer about the first run of `all`, which must not be empty. `more` holds extra
/// lines for its summary. A page has a placeholder for the chart "steps".
Document verdict_document(std::span<const Assessment> all, Detail detail,
                          const LabeledLines& more = {});

/// Returns verdict_document() with `report`, the prediction of `scenario` that the runs may have
/// corrected. Its details follow from Detail::kVerbose on, with the charts of report_document(). If
/// no run is of the job, the usual answer follows the verdicts instead.
Document judged_step_document(const Scenario& scenario, const Report& report,
                              std::span<const Assessment> all, Detail detail, LabeledLines more);

/// Returns a few sentences about `all` for an answer that has another subject.
std::vector<std::string> verdict_sentences(std::span<const Assessment> all, Detail detail);

/// Returns the figures "check" and "verdicts", or nothing if `all` is empty. If the first run is a
/// run of the job, they have the warnings of the prediction against which it was judged.
Figures assessment_figures(std::span<const Assessment> all);

}  // namespace stepcast
