// The answer of `stepcast validate` for a table. tools/manual/json-output.md lists its keys.
#pragma once

#include <string>

#include "sim/apps/fit/validation/validation.h"
#include "sim/base/answer/answer.h"

namespace stepcast {

/// Returns the totals, the groups and the skipped rows of `validation`, which must outlive the
/// answer. With `lists_rows`, or in a verbose document, the text also has a line for each row.
Answer validation_answer(const Validation& validation, bool lists_rows = false);

/// These figures have the same keys in every answer. Errors are fractions, and null without rows.
Figures error_summary_figures(const ErrorSummary& error);
Figures ranking_summary_figures(const RankingSummary& ranking);
Figures skipped_row_figures(const std::string& id, const std::string& reason);

}  // namespace stepcast
