// Prints a command's answer in the formats that the user has asked for, and suggests a follow-up
// command.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/answer/answer.h"
#include "sim/base/messages/notes.h"
#include "sim/question/question.h"
#include "tools/cli/common/options.h"

namespace stepcast::cli {

/// The heading of the output flags in --help-all.
inline constexpr const char* kOutputGroup = "Output";

/// The flags that choose the formats of an answer.
struct FormatArguments {
  bool json = false, verbose = false;
  std::string page, csv;

  /// Declares --json, --verbose, --report and --csv.
  void declare_format(Options& options);
  Detail detail() const { return verbose ? Detail::kVerbose : Detail::kUsual; }
};

struct Printing {
  /// The answer is printed even if its page or CSV cannot be written.
  bool is_long_work = false;
  bool names_later_file = false;  ///< The answer is printed only if all files are written.
  bool is_whole = false;          ///< The text is not shortened to fit on one screen.
  std::size_t used_lines = 0;     ///< lines of progress on the screen, besides the notes
};

/// Prints `answer` as text or JSON, and writes it as a page and as CSV, as `formats` asks. The
/// warnings that the command prints with print_note() are part of every format.
void print_answer(const Answer& answer, const FormatArguments& formats, const Printing& how = {});

/// Prints the `warnings` and other `notes` about a table of measurements, after the name of its
/// `file`.
void print_file_notes(const std::string& file, std::span<const Note> warnings,
                      std::span<const Note> notes);

/// Quotes `text`, if necessary, so that a shell reads it as a single argument.
std::string pasteable(const std::string& text);

/// Returns `stepcast COMMAND` with the arguments that the user has typed, except for the options
/// whose long name or group is in `without`.
std::vector<std::string> typed_command(const std::string& command, const Options& options,
                                       const std::vector<std::string_view>& without);

/// Like typed_command(), but keeps only the arguments that describe the training job. The
/// parallelism plan's arguments are also kept if `has_plan` is set.
std::vector<std::string> job_command(const std::string& command, const Options& options,
                                     bool has_plan);

/// Returns the `stepcast search` for other plans of the job, whose global batch size is `batch`.
std::vector<std::string> plan_search_command(const Options& options, std::int64_t batch);

/// Appends a suggested follow-up command to `document`. `label` introduces the command, `words` are
/// its arguments, and `more` is a hint about how to get more information.
void add_next_command(Document& document, std::string label, std::vector<std::string> words,
                      const std::string& more);

/// Removes --measured from `words`, a command for a variant of `job`, if a typed value or a log
/// would count as a run of that variant. Returns the words to add to the command's label, or "".
std::string drop_runs_of_job(std::vector<std::string>& words, const ScenarioSource& job);

}  // namespace stepcast::cli
