// JSON Schemas of stepcast's input files, for completion and checks in editors.
#pragma once

#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the kinds of input files that have a JSON Schema: "scenario", "model", ...
std::vector<std::string> schema_kinds();

/// Returns the self-contained JSON Schema (draft 7) of one kind of input file. It accepts every
/// file that stepcast accepts, and knows no rules between fields.
///
/// Objects with a table of fields get descriptions and defaults, and reject unknown keys. For the
/// others, the keys, types and ranges are those that their readers ask for while they read the
/// files of `library`, and other keys are allowed.
std::string json_schema(const std::string& kind, const Library& library);

}  // namespace stepcast
