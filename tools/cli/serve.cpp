// `stepcast serve`: the page of a prediction with controls, for the person at this machine.
#include <sys/resource.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/base/json_writer.h"
#include "sim/base/worker_pool.h"
#include "sim/html/pages/controls.h"
#include "sim/html/pages/explorer_page.h"
#include "sim/html/pages/report_page.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/scenario_arguments.h"
#include "tools/cli/local_server.h"

namespace stepcast::cli {
namespace {

/// Of the processor, for one answer.
constexpr rlim_t kMostSeconds = 60;

/// {"choices": {"plan.tp": "4"}}
std::vector<Choice> read_choices(std::string question) {
  const JsonDocument document = parse_json(std::move(question), "question");
  Problems problems;
  Fields fields(document.root(), problems);
  std::vector<Choice> choices;
  if (const auto object = fields.required_child("choices"))
    for (const std::string& field : object->keys()) {
      const JsonValue value = *object->member(field);
      if (const auto text = value.as_string())
        choices.push_back({field, *text});
      else
        problems.add(value.problem("= " + value.excerpt() + " must be text"));
    }
  fields.finish();
  problems.raise_if_any();
  return choices;
}

class Explorer {
 public:
  explicit Explorer(std::string scenario)
      : library_(find_library()),
        name_(std::move(scenario)),
        controls_(controls_of(load_scenario(name_, library_))) {}

  std::string answer(const std::string& question) const {
    std::string message, page;
    try {
      const std::vector<std::string> changes = changes_of(controls_, read_choices(question));
      // In a process of its own, which may end as it likes.
      const WorkResult result = map_in_workers(1, [&](std::size_t) { return predicted(changes); },
                                               {.workers = 1, .progress = {}})
                                    .front();
      const std::size_t line = result.bytes.find('\n');
      message = result.ok() ? result.bytes.substr(0, line) : result.failure;
      if (result.ok()) page = result.bytes.substr(line + 1);
    } catch (const Error& error) {
      message = error.what();
    }
    return written(message, page);
  }

 private:
  /// The step in a line, and the page behind it.
  std::string predicted(const std::vector<std::string>& changes) const {
    const rlimit limit{.rlim_cur = kMostSeconds, .rlim_max = kMostSeconds};
    ::setrlimit(RLIMIT_CPU, &limit);
    const Scenario scenario = load_changed_scenario(name_, library_, changes);
    SimulateOptions options;
    options.spans = true;
    const Prediction prediction = predict(scenario, options);
    return to_text(prediction.report.expected_step_time) + " a step\n" +
           report_page(scenario, prediction);
  }

  std::string written(const std::string& message, const std::string& page) const {
    JsonWriter json(JsonWriter::Layout::kOneLine);
    json.begin_object();
    json.key("controls");
    json.begin_array();
    for (const Control& control : controls_) {
      json.begin_object();
      json.member("field", control.field);
      json.member("label", control.label);
      json.key("values");
      json.begin_array();
      for (const std::string& value : control.values) json.value(value);
      json.end_array();
      json.member("chosen", control.chosen);
      json.end_object();
    }
    json.end_array();
    json.member("message", message);
    json.member("page", page);
    json.end_object();
    return json.text();
  }

  const Library library_;
  const std::string name_;
  const std::vector<Control> controls_;
};

struct ServeArguments {
  std::string scenario;
  std::vector<std::string> changes;
  std::int64_t port = 0;
};

int serve_command(const ServeArguments& arguments) {
  const Library library = find_library();
  const Explorer explorer(
      changed_source(arguments.scenario, library, arguments.changes).as_argument(library));
  const LocalPages pages{.page = explorer_page, .answer = [&](const std::string& question) {
                           return explorer.answer(question);
                         }};
  serve_locally(static_cast<std::uint16_t>(arguments.port), pages, [](const std::string& address) {
    print("Open " + address +
          "\nKeep the key in this URL private. Press Ctrl-C to stop the server.\n");
  });
  return 0;
}

}  // namespace

void add_serve(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<ServeArguments>();
  options.add("scenario", arguments->scenario, "a shipped name or a file")
      .named_in("scenarios")
      .required();
  declare_set(options, arguments->changes);
  options.add("--port", arguments->port, "local port to listen on; 0: any free port")
      .between(0, 65535)
      .with_default_shown();
  run = [arguments] { return serve_command(*arguments); };
}

}  // namespace stepcast::cli
