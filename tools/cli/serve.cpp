// `stepcast serve`: a local web interface to the commands search, predict and export.
#include <memory>
#include <string>

#include "tools/cli/commands.h"
#include "tools/cli/common/scenario_arguments.h"
#include "tools/cli/serve/app_page.h"
#include "tools/cli/serve/local_server.h"
#include "tools/cli/serve/page_session.h"

namespace stepcast::cli {
namespace {

struct ServeArguments {
  ScenarioArguments job;
  std::int64_t port = 0;
};

int serve_command(const ServeArguments& arguments) {
  const Library library = find_library();
  const ScenarioArguments& job = arguments.job;
  ServedScenario served{job.name(), job.set_values()};
  if (!job.name().empty() || job.has_flags()) {
    // Load the scenario now, so that any error is reported in the terminal before the server
    // starts.
    const ScenarioSource source = job.stated_source(library);
    source.load(library);
    if (job.has_flags()) served = {source.name(), source.changes()};
  } else if (!served.changes.empty()) {
    throw Error(ErrorKind::kUsage, "--set changes a scenario; name one, or remove --set");
  }
  PageSession session(served, library);
  const LocalPages pages{.page = app_page, .answer = [&](const std::string& request) {
                           return session.respond(request);
                         }};
  serve_locally(static_cast<std::uint16_t>(arguments.port), pages, [](const std::string& address) {
    print("Open " + address +
          "\nKeep the key in this URL private. Press Ctrl-C to stop the server.\n");
    publish_outputs();
  });
  return 0;
}

}  // namespace

void add_serve(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<ServeArguments>();
  arguments->job.declare(
      options, "a shipped name or a file to start from (default: choose a model in the browser)");
  arguments->job.declare_plan(options);
  options.add("--port", arguments->port, "local port to listen on; 0: any free port")
      .between(0, 65535)
      .with_default_shown();
  options.introduce("", "--port --model --topology --gpus --profile --set");
  run = [arguments] { return serve_command(*arguments); };
}

}  // namespace stepcast::cli
