// JSON Schemas of stepcast's input files, for completion and checks in editors.
#pragma once

#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the kinds of input files that have a JSON Schema: "scenario", "model", ...
std::vector<std::string> schema_kinds();

/// Returns the self-contained JSON Schema (draft 7) of one kind of input file. The schema accepts
/// every file that stepcast accepts, but does not check constraints between fields.
///
/// For an object that is declared with a FieldTable, the schema has descriptions and defaults, and
/// rejects unknown keys. For any other object, the keys, types and ranges are found by recording
/// what its parser requests while reading the files of `library`, and unknown keys are allowed.
std::string json_schema(const std::string& kind, const Library& library);

}  // namespace stepcast
