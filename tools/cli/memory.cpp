#include <memory>

#include "sim/report/report_json.h"
#include "sim/report/report_text.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"

namespace stepcast::cli {
namespace {

int memory_command(const std::string& file, const std::vector<std::string>& changes, bool json) {
  const Scenario scenario = load_changed_scenario(file, find_library(), changes);
  Report report;
  {
    const Activity activity("computing peak memory");
    report = predict_memory(scenario, build_timed_programs(scenario));
  }
  print(json ? memory_json(scenario, report) : memory_table(scenario, report));
  return 0;
}

}  // namespace

void add_memory(Options& options, std::function<int()>& run) {
  const auto scenario = std::make_shared<std::string>();
  const auto json = std::make_shared<bool>(false);
  options.add("scenario", *scenario, "a shipped name or a file").named_in("scenarios").required();
  options.add("--json", *json, "print JSON instead of the table");
  const auto changes = std::make_shared<std::vector<std::string>>();
  options.add("--set", *changes, "change a field, as in predict").may_repeat();
  run = [scenario, changes, json] { return memory_command(*scenario, *changes, *json); };
}

}  // namespace stepcast::cli
