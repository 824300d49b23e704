#include <memory>

#include "sim/report/report_json.h"
#include "sim/report/report_text.h"
#include "sim/stepcast.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/modes.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/rl_step.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

constexpr Mode kMemory = {
    .name = "the memory", .reads = {kScenarioFlags, "--json"}, .ignores = {"--price --epochs"}};
/// Elsewhere, the number of samples decides the longest one.
constexpr Mode kCapturedMemory = {.name = "the memory of a capture",
                                  .reads = kMemory.reads,
                                  .ignores = {"--price --samples --epochs"}};

int memory_command(const ScenarioArguments& arguments, bool json, const Options& options) {
  const Library library = find_library();
  const Workload workload = arguments.workload(library);
  if (workload.kind() == WorkloadKind::kRl) {  // Its report has the memory of each phase.
    print_rl_step(workload.rl(), json, "", true);
    return 0;
  }
  const Scenario scenario = workload.scenario();
  check_flags(workload.kind() == WorkloadKind::kCaptured ? kCapturedMemory : kMemory, options);
  Report report;
  {
    const Activity activity("computing peak memory");
    report = predict_memory(scenario);
  }
  print(json ? memory_json(scenario, report) : memory_table(scenario, report));
  return 0;
}

}  // namespace

void add_memory(Options& options, std::function<int()>& run) {
  const auto scenario = std::make_shared<ScenarioArguments>();
  const auto json = std::make_shared<bool>(false);
  scenario->declare(options);
  scenario->declare_plan(options);
  scenario->declare_measured(options);
  options.add("--json", *json, "print JSON instead of the table");
  run = [scenario, json, &options] { return memory_command(*scenario, *json, options); };
}

}  // namespace stepcast::cli
