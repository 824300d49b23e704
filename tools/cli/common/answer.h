// Ends an answer with the next command, and fits it on the screen.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/base/document/document.h"
#include "sim/question/notes.h"
#include "tools/cli/common/options.h"

namespace stepcast::cli {

/// Returns `text` as one word for a shell, with quotes only if it needs them.
std::string pasteable(const std::string& text);

/// Returns `stepcast COMMAND` with the arguments that the user has typed, except for the options
/// whose long name or group is in `without`.
std::vector<std::string> typed_command(const std::string& command, const Options& options,
                                       const std::vector<std::string_view>& without);

/// Like typed_command(), but keeps only the arguments that describe the job, and those of its plan
/// if `has_plan` is set.
std::vector<std::string> job_command(const std::string& command, const Options& options,
                                     bool has_plan);

/// Returns "best.json", or "best-2.json" if that exists, so that a pasted command replaces no file.
std::string unused_file_name(const std::string& stem, const std::string& extension);

/// Adds the last lines of an answer: the command `words` under `label`, and a hint at `more`.
void add_next_command(Document& document, std::string label, std::vector<std::string> words,
                      const std::string& more);

/// Returns the text of `document`. Unless it is verbose, it is shortened to fit on one screen below
/// the lines that are already printed: `notes`, or a count of `used_lines`.
std::string answer_text(const Document& document, const Notes& notes);
std::string answer_text(const Document& document, std::size_t used_lines);

}  // namespace stepcast::cli
