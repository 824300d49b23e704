// The figures of notes (assumptions and warnings) and problems (errors), with their
// machine-readable codes. See tools/manual/json-output.md.
#pragma once

#include <span>
#include <string_view>

#include "sim/base/answer/figures.h"
#include "sim/base/error.h"
#include "sim/base/messages/note.h"

namespace stepcast {

Figures note_figures(const Note& note);
/// Reads what note_figures() has written in another process of this program.
Note read_note(const JsonValue& figures);
Figures problem_figures(const Problem& problem);
Figures remedy_figures(const ProblemRemedy& remedy);

}  // namespace stepcast
