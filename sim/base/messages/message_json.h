// Writes notes (assumptions and warnings) and problems (errors) as JSON, with their
// machine-readable codes. See tools/manual/json-output.md.
#pragma once

#include <span>
#include <string_view>

#include "sim/base/error.h"
#include "sim/base/json_writer.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// Writes the member `key`, a list of objects with "kind", "code", "text", "fields" and "option".
void write_coded_notes(JsonWriter& json, std::string_view key, std::span<const Note> notes);

/// Writes `warnings` as two JSON members: "warnings" lists only their texts, and "coded_notes" has
/// the format of write_coded_notes().
void write_warnings(JsonWriter& json, std::span<const Note> warnings);

/// Writes the "code", "related", "fields" and "remedies" of `problem` into the JSON object that
/// `json` has open.
void write_problem_values(JsonWriter& json, const Problem& problem);
void write_remedies(JsonWriter& json, std::span<const ProblemRemedy> remedies);

/// Writes the member `key`, a list of objects with "file", "line", "column", "path", "text" and the
/// members of write_problem_values().
void write_coded_problems(JsonWriter& json, std::string_view key,
                          std::span<const Problem> problems);

}  // namespace stepcast
