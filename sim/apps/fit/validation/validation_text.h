// Validation -> text. The JSON keys are a promise to scripts (tools/manual/measurement-tables.md).
#pragma once

#include <functional>
#include <string>

#include "sim/apps/fit/validation/validation.h"

namespace stepcast {

/// One document; errors are fractions, absent figures are null. `write_more` may append members.
std::string to_json(const Validation& validation,
                    const std::function<void(JsonWriter&)>& write_more = {});
/// For people: totals, groups, what was skipped by reason, and with `rows` a line per row.
std::string to_table(const Validation& validation, bool rows = false);

}  // namespace stepcast
