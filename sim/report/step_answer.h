// The short answers of `predict`, `capture` and `memory`. report_document.h adds their details.
#pragma once

#include "sim/base/document/document.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Adds the short answer, with a slot for the chart "answer". `more` has further lines, such as
/// those about a straggler.
void add_step_answer(Document& document, const Scenario& scenario, const Report& report,
                     const LabeledLines& more);

void add_memory_answer(Document& document, const Scenario& scenario, const Report& report);

}  // namespace stepcast
