#include "tools/cli/serve/page_session.h"

#include <algorithm>
#include <cctype>
#include <filesystem>

#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "sim/interop/exporters/job_script.h"
#include "tools/cli/serve/page_arguments.h"
#include "tools/cli/serve/page_menus.h"
#include "tools/cli/serve/page_names.h"

namespace stepcast::cli {

/// A command that the page may run.
struct PageAction {
  std::string_view name, words;
  bool prints_json = true;
  /// The flag and the file with which the command saves its scenario for the next one.
  const char* saves_with = nullptr;
  const char* saves_to = nullptr;
};

/// A command line as it is run, and as the user would type it: with files in the current directory.
struct PageCommandLine {
  std::vector<std::string> arguments;
  std::string text = "stepcast";
  std::string preparation;  ///< shell commands that write input files

  void add(const PageArgument& argument) {
    const std::string& shown = argument.typed.empty() ? argument.word : argument.typed;
    const bool is_plain = std::ranges::all_of(shown, [](char letter) {
      return std::isalnum(static_cast<unsigned char>(letter)) != 0 ||
             std::string_view(".,_+-=/").find(letter) != std::string_view::npos;
    });
    arguments.push_back(argument.word);
    text += " " + (is_plain ? shown : shell_word(shown));
  }
  void add_words(const std::vector<std::string>& words) {
    for (const std::string& word : words) add({word});
  }
  void add_path(const std::string& path, const std::string& shown) {
    arguments.push_back(path);
    text += " " + shown;
  }
  void add_file(const ChildCommand& child, const std::string& name) {
    add_path(child.path(name), name);
  }
  void add_input(const ChildCommand& child, const std::string& name, const std::string& content) {
    write_text_file_atomically(child.path(name), content);
    add_file(child, name);
  }
};

namespace {

constexpr PageAction kPageActions[] = {{"stacks", "list stacks"},
                                       {"search", "search", true, "-o", "best.json"},
                                       {"predict", "predict", true, "--freeze", "plan.json"},
                                       {"choose-plan", "predict", true, "-o", "best.json"},
                                       // RL has no snapshots.
                                       {"predict-rl", "predict", true, "-o", "plan.json"},
                                       {"launch", "export launch -o -", false}};
constexpr std::ptrdiff_t kMaxRunningJobs = 4;
constexpr std::size_t kMaxKeptJobs = 256;

}  // namespace

std::string PageSession::respond(const std::string& request) {
  ++requests_;
  JsonWriter response(JsonWriter::Layout::kOneLine);
  response.begin_object();
  try {
    Problems problems;
    Fields fields(parse_json(request, "request").root(), problems);
    const std::string name = fields.text("do");
    const auto* const action = std::ranges::find(kPageActions, name, &PageAction::name);
    if (action != std::end(kPageActions)) {
      start(*action, fields, response);
    } else if (name == "poll" || name == "cancel") {
      report(name == "cancel", fields, response);
    } else if (name == "upload") {
      upload(fields);
    } else if (name == "model") {
      response.member("description", named_model(fields.text("name"), library_).description);
    } else if (name == "topology") {
      response.member("description", named_cluster_text(fields.text("name"), library_));
    } else if (name == "setup") {
      response.member("scenario", served_.name);
      write_page_menus(response, library_);
    } else {
      throw Error(ErrorKind::kInput, "\"" + name + "\" cannot be run from the browser");
    }
  } catch (const Error& error) {
    response.member("error", uploads_.without_folders(error.what()));
  }
  response.end_object();
  return response.text();
}

void PageSession::upload(Fields& request) {
  const std::string id = request.text("id"), name = request.text("name");
  const std::string data = request.text("data");
  request.finish();
  request.problems().raise_if_any();
  uploads_.append(id, name, data);
}

void PageSession::add_scenario(Fields& request, const ChildCommand& child, PageCommandLine& line) {
  const std::int64_t after = request.integer("after", {}, 0);
  const bool is_served = request.boolean("served", false);
  const std::string uploaded = request.text("uploaded", "");
  if (after != 0) {
    const PageJob& earlier = job(after);
    const char* const file = earlier.action->saves_to;
    // A comparison that misses its limits fails, but still saves its closest choice.
    if (file == nullptr || !earlier.child->exit_code() || earlier.child->read(file).empty())
      throw Error(ErrorKind::kInput, "job " + std::to_string(after) + " has written no scenario");
    line.add_input(child, file, earlier.child->read(file));
  } else if (is_served) {
    if (served_.name.empty())
      request.reject("served", "needs a scenario; start `stepcast serve SCENARIO`");
    line.add({served_.name});
    for (const std::string& change : served_.changes) line.add_words({"--set", change});
  } else if (!uploaded.empty()) {
    const std::filesystem::path scenario = uploads_.scenario(uploaded);
    line.add_path(scenario, scenario.filename());
  }
}

void PageSession::add_inputs(Fields& request, const ChildCommand& child, PageCommandLine& line) {
  if (const std::string config = request.text("config", ""); !config.empty()) {
    require_self_contained_model(config);
    line.add({"--model"});
    line.add_input(child, "config.json", config);
  }
  if (const std::string measured = request.text("measured", ""); !measured.empty()) {
    line.add({"--measured"});
    line.add_path(uploads_.folder(measured), "runs");
  }
  if (const auto quotes = request.child("quotes")) {
    const std::string table = quotes_table(*quotes, library_);
    line.preparation = "printf '%s\\n'";
    for (const std::string& row : split_at(table, "\n")) line.preparation += " " + shell_word(row);
    line.preparation += " > quotes.csv\n";
    line.add({"--offers"});
    line.add_input(child, "quotes.csv", table);
  }
}

void PageSession::start(const PageAction& action, Fields& request, JsonWriter& response) {
  auto child = std::make_unique<ChildCommand>();
  PageCommandLine line;
  line.add_words(split_at(action.words, " "));
  add_scenario(request, *child, line);
  add_inputs(request, *child, line);
  if (const auto fields = request.child("fields"))
    for (const PageArgument& argument : page_arguments(*fields, library_, request.problems()))
      line.add(argument);
  if (action.saves_to != nullptr) {
    line.add({action.saves_with});
    line.add_file(*child, action.saves_to);
  }
  if (action.prints_json) line.arguments.emplace_back("--json");
  if (request.boolean("report", false))
    line.arguments.insert(line.arguments.end(), {"--report", child->path("report.html")});
  request.finish();
  request.problems().raise_if_any();
  make_space_for_job();
  child->start(line.arguments);
  jobs_[requests_] = {&action, std::move(child), requests_};
  response.member("job", requests_);
  response.member("command", line.preparation + line.text);
}

void PageSession::report(bool cancels, Fields& request, JsonWriter& response) {
  const std::int64_t number = request.integer("job");
  request.finish();
  request.problems().raise_if_any();
  const PageJob& found = job(number);
  ChildCommand& child = *found.child;
  if (cancels) child.cancel();
  const std::optional<int> exit_code = child.exit_code();
  if (!exit_code) return response.member("progress", child.messages().progress);
  response.member("exit_code", *exit_code);
  const auto add = [&](const char* key, std::string text) {
    response.member(key, uploads_.without_folders(child.without_folder(std::move(text))));
  };
  add("output", child.read("stdout"));
  add("messages", child.messages().text);
  add("report", child.read("report.html"));
  if (found.action->saves_to != nullptr) add("scenario", child.read(found.action->saves_to));
}

PageSession::PageJob& PageSession::job(std::int64_t number) {
  const auto found = jobs_.find(number);
  if (found == jobs_.end())
    throw Error(ErrorKind::kInput, "The server no longer has this result. Reload the page.");
  found->second.last_request = requests_;
  return found->second;
}

void PageSession::make_space_for_job() {
  const auto is_running = [](const auto& entry) { return !entry.second.child->exit_code(); };
  if (std::ranges::count_if(jobs_, is_running) >= kMaxRunningJobs)
    throw Error(ErrorKind::kUsage, counted(kMaxRunningJobs, "command") +
                                       " are running already. Wait, or cancel one in its tab.");
  if (jobs_.size() == kMaxKeptJobs)
    jobs_.erase(std::ranges::min_element(
        jobs_, {}, [](const auto& entry) { return entry.second.last_request; }));
}

}  // namespace stepcast::cli
