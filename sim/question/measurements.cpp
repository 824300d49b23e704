#include "sim/question/measurements.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <map>
#include <tuple>
#include <utility>

#include "sim/base/copy_json.h"
#include "sim/base/plain_text.h"
#include "sim/predict/result/expectation.h"
#include "sim/question/probe_results.h"
#include "sim/question/run_checks.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// Specifies which results of a `stepcast probe` folder are used. ProbeUses maps each folder's path
/// to its ProbeUse.
enum class ProbeUse : std::uint8_t { kNotAtAll, kOnlyRuns, kWithProfiles };
using ProbeUses = std::map<std::string, ProbeUse>;

/// Appends to `profiles` the scenario overrides that select the device and network profiles
/// measured by `stepcast probe` in `folder`. Returns which of the folder's results are usable. If
/// there are several folders, the last one's profiles apply, both to the scenario being predicted
/// and to the training runs of all folders.
ProbeUse add_probe_profiles(const std::string& folder, const MeasurementContext& context,
                            Changes& profiles) {
  if (const std::string other = other_gpu_of_probes(folder, context.library); !other.empty()) {
    context.notes.leave_out(
        "probes_of_other_gpu",
        folder + ": " + other + "; run stepcast probe with the topology of that machine",
        {{"folder", folder}});
    return ProbeUse::kNotAtAll;
  }
  if (context.topology.empty()) {
    context.notes.warn("probe_profiles_unused",
                       folder + ": only its training runs count in a comparison of clusters",
                       {{"folder", folder}});
    return ProbeUse::kOnlyRuns;
  }
  const std::optional<Changes> measured =
      measured_profiles(folder, load_topology(context.topology, context.library).name,
                        context.library, context.notes);
  if (!measured) return ProbeUse::kOnlyRuns;
  profiles.insert(profiles.end(), measured->begin(), measured->end());
  return ProbeUse::kWithProfiles;
}

/// Simulates a measured run and appends it to `runs`. If its measurements are implausible, adds a
/// warning instead.
void add_plausible_run(RunScenario run, const MeasurementContext& context,
                       std::vector<CheckedRun>& runs) {
  run.scenario.software.measured_runs.clear();
  if (context.on_work) context.on_work("simulating " + run.file);
  const Report report = predict(run.scenario).report;
  Observation observation = observation_of("", run.scenario, report);
  drop_partial_memory(run, observation, context.notes);
  if (const std::string reason = implausibility(run, report, observation); !reason.empty())
    return context.notes.leave_out("implausible_run", run.file + ": " + reason,
                                   {{"file", run.file}});
  runs.push_back(
      {.file = run.file, .observation = std::move(observation), .is_probe = run.is_probe});
}

/// Summarizes `error` by joining its first problem and its last problem, which holds the suggested
/// fix.
std::string short_text(const Error& error) {
  const std::vector<Problem>& problems = error.problems();
  return problems.front().text() + (problems.size() > 1 ? "; " + problems.back().text() : "");
}

void add_run_of(const RunFiles& files, const Changes& profiles, const MeasurementContext& context,
                std::vector<CheckedRun>& runs) {
  try {
    add_plausible_run(read_run_scenario(files, profiles, context), context, runs);
  } catch (const OtherGpuError& error) {
    context.notes.leave_out("run_of_other_gpu", short_text(error), {{"file", files.file}});
  } catch (const Error& error) {
    if (files.is_named) throw;
    const std::string& file = files.log.empty() ? files.file : files.log;
    const std::string text = short_text(error);
    const bool names_file = error.problems().front().file.starts_with(file);
    context.notes.leave_out("unreadable_run", names_file ? text : file + ": " + text,
                            {{"file", file}});
  }
}

/// Returns the name of `run` in reports: the base name of its file, or the full path if another run
/// has the same base name.
std::string run_name(const CheckedRun& run, const std::vector<CheckedRun>& runs) {
  const auto short_name = [](const CheckedRun& of) {
    const std::filesystem::path path = (std::filesystem::path(of.file) / "").parent_path();
    std::error_code failed;
    return (std::filesystem::is_directory(path, failed) ? path.filename() : path.stem()).string();
  };
  const std::string name = short_name(run);
  return name.empty() || std::ranges::count(runs, name, short_name) > 1 ? run.file : name;
}

/// Returns whether `one` and `other` are the same measurement of the same job. Their simulated
/// times are not compared, because they may come from different releases or profiles.
bool is_same_measured_run(const Observation& one, const Observation& other) {
  const auto job_of = [](const Regime& r) {
    return std::tie(r.model, r.framework, r.gpu, r.cluster, r.gpus, r.micro_batch_size, r.tp, r.pp,
                    r.cp, r.ep, r.zero_stage);
  };
  // Compare with a tolerance, because stored values are rounded.
  const auto agree = [](double a, double b) { return std::abs(a - b) <= 1e-9 * a; };
  return job_of(one.regime) == job_of(other.regime) &&
         agree(one.regime.seq_len, other.regime.seq_len) &&
         agree(one.tokens_per_gpu_s, other.tokens_per_gpu_s) &&
         (one.time_ratio > 0 || agree(one.memory_ratio, other.memory_ratio));
}

/// Returns the scenario's member `key`, such as "topology", after applying the overrides of
/// `source`. The result is the name of a shipped file, or JSON text if the member is inline.
/// Returns "" if there is no such member.
std::string part_argument(const ScenarioSource& source, const Library& library,
                          std::string_view key) {
  const std::string text = changed_scenario_text(source.scenario, library, source.changes);
  const auto part = parse_json(text, source.scenario).root().member(key);
  if (!part) return "";
  JsonWriter json;
  copy_json(json, *part);
  return part->as_string().value_or(json.text());
}

[[noreturn]] void reject_measured(std::span<const std::string> paths, const std::string& message) {
  std::string names;
  for (const std::string& path : paths) names += (names.empty() ? "" : ", ") + path;
  throw Error(ErrorKind::kInput, {{.file = names, .message = message}});
}

}  // namespace

// The first warning in `notes` explains why a run was not usable. The error message repeats it,
// because some callers do not print the notes after an error.
void reject_without_runs(std::span<const std::string> paths, std::span<const Note> notes) {
  const auto reason = std::ranges::find(notes, Note::Kind::kWarning, &Note::kind);
  reject_measured(
      paths, "holds no measured run that can count; " +
                 (reason != notes.end()
                      ? reason->text
                      : "--measured reads scenarios, logs, and the folders of runs and probes"));
}

Changes UserMeasurements::changes() const {
  Changes all = profiles;
  if (!runs.empty()) all.push_back("stack.measured_runs=" + to_json(runs));
  return all;
}

void UserMeasurements::add_run_stated_by(const ScenarioSource& source,
                                         const MeasurementContext& context) {
  const std::string file = source.scenario.starts_with('{') ? "scenario" : source.scenario;
  std::vector<CheckedRun> stated;
  try {
    Scenario scenario = source.load(context.library);
    if (scenario.published.step_time == Seconds(0)) return;
    add_plausible_run({.file = file, .scenario = std::move(scenario)}, context, stated);
  } catch (const Error&) {
    // Ignore the error. A missing or invalid plan is allowed in a search, and the search reports
    // any other error itself.
    return;
  }
  if (stated.empty()) return;
  Observation& run = stated.front().observation;
  if (std::ranges::any_of(runs,
                          [&](const auto& known) { return is_same_measured_run(known, run); }))
    return;
  run.name = run_name(stated.front(), stated);
  runs.push_back(std::move(run));
  context.notes.name_source(
      "stated_run", file + ": its measured step time corrects the predictions", {{"file", file}});
}

void UserMeasurements::drop_runs_held_by(const ScenarioSource& source, const Library& library) {
  const std::string stack = part_argument(source, library, "stack");
  if (stack.empty()) return;
  for (const Observation& held : load_stack(stack, library).software.measured_runs)
    std::erase_if(runs, [&](const Observation& run) { return is_same_measured_run(run, held); });
}

UserMeasurements read_user_measurements(std::span<const std::string> paths,
                                        const MeasurementContext& context) {
  const std::size_t earlier_notes = context.notes.all().size();
  FoundRuns found;
  for (const std::string& path : paths) find_runs(path, found, context.notes);
  if (found.runs.size() > kMostOwnRuns)
    reject_measured(paths, "has " + std::to_string(found.runs.size()) +
                               " files, but --measured takes at most " +
                               std::to_string(kMostOwnRuns) +
                               " runs; name those nearest to your question");
  UserMeasurements all;
  ProbeUses uses = {{"", ProbeUse::kOnlyRuns}};
  for (const std::string& folder : found.probe_folders)
    uses[folder] = add_probe_profiles(folder, context, all.profiles);
  std::vector<CheckedRun> runs;
  for (const RunFiles& files : found.runs)
    if (const ProbeUse use = uses.at(files.probe_folder); use != ProbeUse::kNotAtAll)
      add_run_of(files, use == ProbeUse::kWithProfiles ? all.profiles : Changes(), context, runs);
  drop_repeated_and_outlying_runs(runs, context.notes);
  if (!paths.empty() && runs.empty() && all.profiles.empty())
    reject_without_runs(paths, std::span(context.notes.all()).subspan(earlier_notes));
  for (const CheckedRun& run : runs) {
    if (const std::string text = surprise_text(run.observation); !text.empty())
      context.notes.warn("surprising_run", run.file + ": " + text, {{"file", run.file}});
    all.runs.push_back(run.observation);
    all.runs.back().name = run_name(run, runs);
  }
  return all;
}

std::string topology_argument(const ScenarioSource& source, const Library& library) {
  return part_argument(source, library, "topology");
}

std::string calibrated_network_argument(const ScenarioSource& source, const Library& library) {
  const std::string text = changed_scenario_text(source.scenario, library, source.changes);
  const JsonDocument document = parse_json(text, source.scenario);
  std::optional<JsonValue> profile = document.root().member("network_profile");
  if (const auto topology = document.root().member("topology"); !profile && topology)
    profile = topology->member("network_profile");
  // Return only a profile that was fitted to the user's network. Skip shipped profiles, which the
  // scenario gives by name, and profiles that inherit from another through the key "like".
  if (!profile || profile->member("like") || !profile->member("grade") ||
      profile->member("grade")->as_string() != name_of(Grade::kFitted))
    return "";
  JsonWriter json;
  copy_json(json, *profile);
  return json.text();
}

}  // namespace stepcast
