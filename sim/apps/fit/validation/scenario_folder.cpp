#include "sim/apps/fit/validation/scenario_folder.h"

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <map>
#include <utility>

#include "sim/apps/fit/validation/tables/row_library.h"
#include "sim/base/messages/problem_codes.h"
#include "sim/base/text/file_extension.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

void add_labels(const Scenario& scenario, const std::string& subfolder, RowAnswer& answer) {
  const Training& training = scenario.training;
  answer.labels = {
      {"family", scenario.published.family},
      {"folder", subfolder},
      {"source", scenario.published.source},
      {"stack", scenario.stack.name},
      {"cluster", scenario.topology.name},
      {"model", scenario.model.name},
      {"precision", std::string(precision_name(training.precision, training.formats.recipe))},
      {"n_gpus", std::to_string(scenario.num_gpus)}};
  // Group the runs that come from the same publication and differ only in their parallelism plan. A
  // user would choose among such runs, so validation ranks them against each other.
  for (const char* label : {"source", "model", "cluster", "n_gpus", "precision"})
    answer.ranking_group += answer.label(label) + "|";
  answer.ranking_group += std::to_string(training.seq_len);
}

PublishedRun scenario_run(const std::filesystem::path& file, const std::string& folder,
                          const Library& library, const std::vector<std::string>& changes) {
  const std::filesystem::path relative =
      file == folder ? file.filename() : file.lexically_relative(folder);
  PublishedRun run;
  run.answer.id = (relative.parent_path() / relative.stem()).string();
  try {
    Scenario scenario = load_changed_scenario(file.string(), library, changes);
    if (scenario.published.source.empty())
      throw Error(
          ErrorKind::kInput,
          {{.file = file.string(),
            .path = "published",
            .message = ": missing; add the measured step_time and its "
                       "source, import the run with its log, or give that log to --measured",
            .code = problem_code::kMissing}});
    add_labels(scenario, relative.parent_path().string(), run.answer);
    run.scenario = std::move(scenario);
  } catch (const Error& error) {
    run.answer.skipped = error.problems().front().text();
    run.answer.faulty_file = error.problems().front().file;
  }
  return run;
}

std::string safe_file_stem(const std::string& id) {
  constexpr std::size_t kLongest = 120;
  std::string stem = id.empty() ? "row" : id.substr(0, kLongest);
  for (char& c : stem)
    if (std::isalnum(static_cast<unsigned char>(c)) == 0 && c != '-' && c != '.') c = '_';
  if (stem.front() == '.' || stem.front() == '-') stem.front() = '_';
  return stem;
}

}  // namespace

bool holds_scenarios(const std::string& path) {
  std::error_code failed;
  return has_extension(path, ".json") || std::filesystem::is_directory(path, failed);
}

std::vector<std::filesystem::path> scenario_paths(const std::string& folder) {
  if (std::error_code failed; !std::filesystem::is_directory(folder, failed)) return {folder};
  std::vector<std::filesystem::path> files;
  try {
    // Hidden entries, such as Jupyter's .ipynb_checkpoints, hold stale copies of the runs.
    for (std::filesystem::recursive_directory_iterator entry(folder), end; entry != end; ++entry)
      if (entry->path().filename().string().starts_with('.'))
        entry.disable_recursion_pending();
      else if (has_extension(entry->path().string(), ".json") && !entry->is_directory())
        files.push_back(entry->path());
  } catch (const std::filesystem::filesystem_error& error) {
    throw Error(ErrorKind::kIo,
                {{.file = folder, .message = "cannot be listed: " + error.code().message()}});
  }
  if (files.empty())
    throw Error(ErrorKind::kInput,
                {{.file = folder,
                  .message = "the folder has no .json file; give a folder of scenarios with "
                             "\"measured\" or \"published\" figures, or a table (CSV)"}});
  std::ranges::sort(files);
  return files;
}

std::vector<PublishedRun> folder_runs(const std::string& folder, const Library& library,
                                      const std::string& stack) {
  std::vector<std::string> changes;
  if (!stack.empty()) changes.push_back("stack=" + anchored(stack, library));
  std::vector<PublishedRun> runs;
  for (const std::filesystem::path& file : scenario_paths(folder))
    runs.push_back(scenario_run(file, folder, library, changes));
  return runs;
}

std::vector<ScenarioFile> scenario_files(const std::vector<RowAnswer>& answers) {
  std::vector<ScenarioFile> files;
  std::map<std::string, int> uses;
  for (const RowAnswer& answer : answers) {
    if (answer.scenario_json.empty()) continue;
    const std::string stem = safe_file_stem(answer.id);
    // Make duplicate names unique with the suffix "+N". safe_file_stem() never returns a "+", so
    // the result cannot collide with another row's name.
    const int use = ++uses[stem];
    files.push_back({.name = stem + (use == 1 ? "" : "+" + std::to_string(use)) + ".json",
                     .text = answer.scenario_json});
  }
  return files;
}

}  // namespace stepcast
