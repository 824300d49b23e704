// stepcast worker: runs many commands in one process. Each line of standard input is a request, and
// each line of standard output is its response.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/base/messages/audience.h"
#include "sim/base/messages/message_json.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/output.h"
#include "tools/cli/common/scenario_arguments.h"
#include "tools/cli/isolation/interrupts.h"
#include "tools/cli/request_fields.h"
#include "tools/cli/search/last_comparison.h"
#include "tools/cli/spelling/typed_flags.h"

namespace stepcast::cli {
namespace {

/// A worker rejects these commands, which start their own processes or read standard input.
constexpr std::array<std::string_view, 4> kApart = {"live", "profile", "serve", "worker"};

/// Returns the command line of a request such as {"arguments": ["predict", "mine.json", "--json"],
/// "folder": "/home/me"}, makes that folder the current directory, and reads "display".
std::vector<std::string> words_of(const JsonDocument& request, bool& wants_display) {
  Problems problems;
  Fields fields(request.root(), problems);
  std::vector<std::string> words{"stepcast"};
  if (const auto arguments = fields.required_child("arguments", "an array of strings"))
    for (const JsonValue& word : arguments->elements()) {
      if (const auto text = word.as_string())
        words.push_back(*text);
      else
        problems.add(word.problem("= " + word.excerpt() + " must be text"));
    }
  if (words.size() == 1 && problems.empty())
    fields.reject("arguments", "must be an array of strings: [\"predict\", \"mine.json\"]");
  const std::string folder = fields.text("folder", "");
  wants_display = fields.boolean("display", false);
  // Only the Python module sends "fields", which are not part of the documented protocol.
  const auto merged = fields.child("fields");
  fields.finish();
  problems.raise_if_any();
  if (std::ranges::find(kApart, words[1]) != kApart.end())
    throw Error(ErrorKind::kUsage,
                words[1] + " does not run in a worker: run it as a separate stepcast command");
  std::error_code failed;
  if (!folder.empty()) std::filesystem::current_path(folder, failed);
  if (failed)
    throw Error(ErrorKind::kIo, folder + ": cannot enter this folder: " + failed.message());
  if (merged) add_request_fields(*merged, words);
  return words;
}

/// Returns the notes of kind kAssumption, formatted as they are printed in a terminal.
std::string assumptions_text(const std::vector<Note>& notes) {
  std::string text;
  for (const Note& note : notes)
    if (note.kind == Note::Kind::kAssumption) text += note_text(note);
  return text;
}

/// Runs `request`, and returns its exit code.
int run_request(const JsonDocument& request, PrintedText& printed) {
  // These two requests refer to the last search. Only `stepcast serve` sends them, and they are not
  // part of the documented protocol.
  if (!request.root().member("arguments")) {
    if (const auto prices = request.root().member("prices"))
      return print_to(stdout, reprice_kept_comparison(*prices)), 0;
    if (const auto row = request.root().member("kept_row"))
      return print_to(stdout, scenario_of_kept_row(row->as_integer().value_or(0))), 0;
  }
  std::vector<std::string> words = words_of(request, printed.wants_display);
  std::vector<char*> pointers;
  for (std::string& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  return run_naming_flags(static_cast<int>(words.size()), pointers.data());
}

Figures response_to(std::string line) {
  PrintedText printed;
  int exit_code = 0;
  Failure failure{};
  try {
    exit_code = run_request(parse_json(std::move(line), "request"), printed);
  } catch (...) {
    failure = failure_of(std::current_exception());
    if (failure.problems.empty()) failure.problems = Error(failure.kind, failure.text).problems();
    exit_code = static_cast<int>(failure.kind);
  }
  return {{"exit_code", exit_code},
          {"output", printed.text()},
          {"answer", when(failure.problems.empty(), unless_empty(printed.displaced_answer()))},
          {"text", unless_empty(printed.display_text)},
          {"html", unless_empty(printed.display_html)},
          {"message", failure.text},
          {"assumed", assumptions_text(printed.notes())},
          {"notes", list_of(printed.notes(), note_figures)},
          {"problems", list_of(failure.problems, problem_figures)}};
}

/// Returns standard input as a new stream, and leaves an empty one in its place. A command that
/// reads standard input would otherwise consume the next requests, and wait for their end.
std::FILE* take_standard_input() {
  std::FILE* const taken = ::fdopen(::fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1), "r");
  if (taken == nullptr || std::freopen("/dev/null", "r", stdin) == nullptr)
    throw Error(ErrorKind::kIo, "cannot read requests from standard input");
  return taken;
}

/// Reads the next line without its newline. Returns false at the end of `input`.
bool read_request(std::FILE* input, std::string& line) {
  line.clear();
  int letter = 0;
  while ((letter = std::getc(input)) != EOF && letter != '\n') line += static_cast<char>(letter);
  return letter != EOF || !line.empty();
}

int worker_command() {
  std::FILE* const requests = take_standard_input();
  audience.has_form = std::getenv("STEPCAST_SERVES_PAGE") != nullptr;
  std::error_code gone;
  const std::filesystem::path folder = std::filesystem::current_path(gone);
  for (std::string line; read_request(requests, line);) {
    // A request without "folder" must not inherit the previous request's.
    std::filesystem::current_path(folder, gone);
    print(json_line(response_to(line)));
    publish_outputs();
    abort_if_interrupted();
  }
  return 0;
}

}  // namespace

void add_worker(Options&, std::function<int()>& run) { run = worker_command; }

}  // namespace stepcast::cli
