#include "sim/apps/fit/calibration/measured_runs.h"

#include <filesystem>

#include "sim/apps/fit/validation/scenario_folder.h"
#include "sim/apps/fit/validation/tables/row_library.h"
#include "sim/base/copy_json.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

StepRow row_of(const Scenario& scenario) {
  StepRow row;
  row.id = std::filesystem::path(scenario.file).stem().string();
  row.cluster = scenario.topology.name;
  row.source = scenario.published.source;
  row.num_gpus = scenario.num_gpus;
  row.model = scenario.model.name;
  row.hidden_size = scenario.model.hidden_size;
  row.seq_len = scenario.training.seq_len;
  row.tp = scenario.plan.tp;
  row.pp = scenario.plan.pp;
  row.global_batch_size = scenario.training.global_batch_size;
  row.step_time_s = scenario.published.step_time.value();
  return row;
}

FitRun load_run(const std::string& file, const Library& library,
                std::span<const std::string> changes) {
  FitRun run{.scenario = load_changed_scenario(file, library, changes), .row = {}, .stack = ""};
  run.row = row_of(run.scenario);
  const JsonDocument document = parse_json(changed_scenario_text(file, library, changes), file);
  const JsonValue stack = *document.root().member("stack");
  JsonWriter json;
  copy_json(json, stack);
  run.stack = stack.as_string().value_or(json.text());
  const auto base = stack.is_object() ? stack.member("like") : stack;
  run.row.framework = base && base->is_string() ? *base->as_string() : run.scenario.stack.name;
  return run;
}

}  // namespace

FitRuns read_measured_runs(std::span<const std::string> paths, const Library& library,
                           const std::string& stack, const std::vector<std::string>& changes) {
  FitRuns all;
  const std::string own = anchored(stack, library);
  const auto add = [&](const std::string& file) {
    FitRun run = load_run(file, library, changes);
    if (run.scenario.published.step_time == Seconds(0)) {
      all.skipped.emplace_back(file, "it has no measured.step_time; import the run with its log");
      return;
    }
    if (!stack.empty() && stack != run.row.framework && own != run.row.framework) {
      std::vector<std::string> with_stack = changes;
      with_stack.push_back("stack=" + own);
      run = load_run(file, library, with_stack);
    }
    const std::string first = (all.runs.empty() ? run : all.runs.front()).row.framework;
    if (run.scenario.published.step_time == Seconds(0))
      all.skipped.emplace_back(file, "it was measured with another framework than " + stack);
    else if (stack.empty() && run.row.framework != first)
      all.skipped.emplace_back(file, "its stack is " + run.row.framework + ", not " + first);
    else
      all.runs.push_back(std::move(run));
  };
  for (const std::string& path : paths)
    for (const std::filesystem::path& file : scenario_paths(path)) {
      try {
        add(file.string());
      } catch (const Error& error) {
        if (file == path) throw;
        all.skipped.emplace_back(file.string(), error.problems().front().text());
      }
    }
  return all;
}

}  // namespace stepcast
