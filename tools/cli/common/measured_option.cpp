#include "tools/cli/common/measured_option.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <utility>

#include "sim/base/copy_json.h"
#include "sim/base/text/file_extension.h"
#include "sim/interop/importers/run_import.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/report/expectation.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"
#include "tools/cli/common/progress.h"

namespace stepcast::cli {
namespace {

[[noreturn]] void reject_measured(const std::string& file, std::string message) {
  throw Error(ErrorKind::kInput, {{.file = file, .message = std::move(message)}});
}

/// Returns the shipped name or the JSON text of the topology of `target`.
std::string topology_argument(const ScenarioSource& target, const Library& library) {
  const std::string text = changed_scenario_text(target.scenario, library, target.changes);
  const auto topology = parse_json(text, target.scenario).root().member("topology");
  if (!topology) return "";
  JsonWriter json;
  copy_json(json, *topology);
  return topology->as_string().value_or(json.text());
}

Scenario logged_scenario(const std::string& file, const ScenarioSource& target,
                         const Library& library) {
  RunInput input{.format = "auto", .file = file};
  input.options.topology = topology_argument(target, library);
  recognize_input(input, [](const std::string& log) { return read_training_log(log); });
  if (!input.own_log)
    reject_measured(file,
                    "is neither a scenario (.json) nor the log of a run; import a "
                    "configuration with its log first (stepcast import --log)");
  ImportedRun run = import_run(std::move(input), library, file);
  for (const std::string& note : run.notes)
    std::fprintf(stderr, "%s: %s\n", file.c_str(), note.c_str());
  return parse_scenario(std::move(run.scenario), library, file);
}

Observation observed_run(const std::string& file, const ScenarioSource& target,
                         const Library& library) {
  const bool is_scenario = has_extension(file, ".json") && !file.ends_with("trainer_state.json");
  Scenario scenario =
      is_scenario ? load_scenario(file, library) : logged_scenario(file, target, library);
  scenario.software.measured_runs.clear();
  const Activity activity("simulating " + file);
  Observation run = observation_of(std::filesystem::path(file).stem().string(), scenario,
                                   predict(scenario).report);
  if (run.time_ratio == 0 && run.memory_ratio == 0)
    reject_measured(file,
                    "has no measurement for --measured; add measured.step_time, or "
                    "measured.peak_memory with its memory_kind, or import the run with its log");
  constexpr double kPlausible = 2;
  if (run.time_ratio > kPlausible || (run.time_ratio > 0 && run.time_ratio < 1 / kPlausible))
    std::fprintf(stderr,
                 "warning: %s: the measured step takes %.3g times as long as the simulated one; "
                 "check that the scenario describes the run, or run stepcast diagnose\n",
                 file.c_str(), run.time_ratio);
  return run;
}

std::vector<std::string> run_files_in(const std::string& folder) {
  std::vector<std::string> files;
  try {
    for (const auto& entry : std::filesystem::recursive_directory_iterator(folder))
      for (const char* extension : {".json", ".log", ".out", ".txt"})
        if (entry.is_regular_file() && has_extension(entry.path().string(), extension))
          files.push_back(entry.path().string());
  } catch (const std::filesystem::filesystem_error& error) {
    throw Error(ErrorKind::kIo,
                {{.file = folder, .message = "cannot be listed: " + error.code().message()}});
  }
  if (files.size() > kMostOwnRuns)
    reject_measured(
        folder, "has " + std::to_string(files.size()) + " files, but --measured takes at most " +
                    std::to_string(kMostOwnRuns) + " runs; name those nearest to your question");
  std::ranges::sort(files);
  return files;
}

}  // namespace

std::string measured_runs_change(std::span<const std::string> paths, const ScenarioSource& target,
                                 const Library& library) {
  std::vector<Observation> runs;
  for (const std::string& path : paths) {
    if (std::error_code failed; !std::filesystem::is_directory(path, failed)) {
      runs.push_back(observed_run(path, target, library));
      continue;
    }
    const std::size_t before = runs.size();
    for (const std::string& file : run_files_in(path)) {
      try {
        runs.push_back(observed_run(file, target, library));
      } catch (const Error& error) {
        std::fprintf(stderr, "left out: %s\n", error.problems().front().text().c_str());
      }
    }
    if (runs.size() == before)
      reject_measured(path,
                      "holds no measured run; --measured reads scenarios (.json) and logs "
                      "(.log, .out, .txt)");
  }
  return "stack.measured_runs=" + to_json(runs);
}

}  // namespace stepcast::cli
