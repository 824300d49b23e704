#include <filesystem>
#include <memory>

#include "sim/apps/html/pages/compare_page.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/report/work_comparison.h"
#include "sim/scenario/references.h"
#include "sim/trace/compare_traces.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/answer.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/trace_file.h"

namespace stepcast::cli {
namespace {

struct CompareArguments : FormatArguments {
  std::string a, b, timeline;
};

/// Returns whether `argument` names a scenario. Whatever else it is, it is then read as a trace.
bool is_scenario(const std::string& argument) {
  try {
    const JsonValue root =
        open_own_or_named(argument, find_library(), &Library::scenario_file).root();
    return root.is_object() && root.member("stack") && !root.member("traceEvents");
  } catch (const Error&) {
    return false;
  }
}

int compare_scenarios(const CompareArguments& arguments) {
  if (!arguments.timeline.empty())
    throw Error(ErrorKind::kUsage, "--timeline compares traces, but " + arguments.a +
                                       " is a scenario; write its trace with predict --trace");
  const Library library = find_library();
  const WorkComparison comparison =
      compare_work(load_scenario(arguments.a, library), load_scenario(arguments.b, library));
  print_answer(work_comparison_answer(comparison), arguments, {.is_whole = true});
  return 0;
}

int compare_command(const CompareArguments& arguments) {
  const bool is_a_scenario = is_scenario(arguments.a);
  if (is_a_scenario && is_scenario(arguments.b)) return compare_scenarios(arguments);
  // If the second name is misspelled, report that instead of blaming the first.
  if (std::error_code failed; is_a_scenario && !std::filesystem::exists(arguments.b, failed))
    open_own_or_named(arguments.b, find_library(), &Library::scenario_file);
  Activity activity("reading " + arguments.a);
  const TraceFile a = read_trace_file(arguments.a);
  activity.now("reading " + arguments.b);
  const TraceFile b = read_trace_file(arguments.b);
  activity.now("comparing");
  const TraceComparison comparison = compare_traces(a, b);
  if (!arguments.timeline.empty())
    write_timeline(side_by_side(a, b, "A", "B"), arguments.timeline, "both timelines");
  print_answer(traces_answer(arguments.a, arguments.b, comparison), arguments, {.is_whole = true});
  return 0;
}

}  // namespace

void add_compare(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<CompareArguments>();
  options.add("a", arguments->a, "a trace from predict --trace or live --trace, or a scenario")
      .required();
  options
      .add("b", arguments->b,
           "a second trace of the same scenario, or a second scenario, such as a capture of the "
           "same run")
      .required();
  options
      .add("--timeline", arguments->timeline,
           "write both as one Chrome trace (.json or .json.gz), with matching ranks side by side")
      .writes_file();
  arguments->declare_format(options);
  run = [arguments] { return compare_command(*arguments); };
}

}  // namespace stepcast::cli
