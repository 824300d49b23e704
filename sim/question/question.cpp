#include "sim/question/question.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "sim/apps/choose/offers/price_warnings.h"
#include "sim/apps/interop/importers/fine_tuning/rl_methods.h"
#include "sim/apps/interop/importers/own_keys.h"
#include "sim/apps/rl/rl/rl_scenario.h"
#include "sim/base/copy_json.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/predict/load/other_releases.h"
#include "sim/question/default_plan.h"
#include "sim/question/judged_runs.h"
#include "sim/question/measurements.h"
#include "sim/question/rl_question.h"
#include "sim/question/user_files.h"
#include "sim/question/workload.h"
#include "sim/scenario/changes/stated_run.h"
#include "sim/scenario/references.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/scenario_fields.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

/// Returns the JSON of an empty scenario that is named after `model`. If `model` is a path, its
/// file or folder name is used.
std::string scenario_named_after(const std::string& model) {
  const std::filesystem::path path = model.starts_with('{') ? "scenario" : model;
  std::string text = "{\"name\": ";
  append_json_string(text, model.ends_with(".json")
                               ? path.stem().string()
                               : (path / "").parent_path().filename().string());
  // The nulls are placeholders that fix the order of the keys. Overrides fill in the values later.
  return text + R"(, "model": null, "topology": null, "stack": null})";
}

/// If the overrides switch the scenario to a different GPU, removes its price and rental terms,
/// which were for the original GPU, and adds a warning.
void drop_rent_of_other_gpu(ScenarioSource& source, const Library& library, Notes& notes) {
  if (!value_set(source.changes, "topology") && !value_set(source.changes, "topology.device"))
    return;
  const JsonValue root =
      open_own_or_named(source.scenario, library, &Library::scenario_file).root();
  const auto prices = root.member("prices");
  if (!prices || !root.member("topology") || value_set(source.changes, "prices")) return;
  Changes dropped;
  for (const std::string key : {"price_per_gpu_hour", "terms"})
    if (prices->member(key) && !value_set(source.changes, "prices." + key))
      dropped.push_back("prices." + key + "=null");
  if (dropped.empty()) return;
  const auto gpu_of = [&](const ScenarioSource& of) {
    return load_topology(topology_argument(of, library), library).device.name;
  };
  const std::string quoted = gpu_of({source.scenario, {}});
  if (quoted == gpu_of(source)) return;
  // If only the device changes, the topology's rent is that of the original GPU too.
  if (!value_set(source.changes, "topology"))
    return notes.warn(
        "prices_of_other_gpu",
        "the scenario's rent and terms are still those of " + quoted + "; --price gives a rent",
        {{"device", quoted}});
  source.changes.insert(source.changes.end(), dropped.begin(), dropped.end());
  notes.leave_out(
      "prices_of_other_gpu",
      "the scenario's rent and terms, which are those of " + quoted + "; --price gives a rent",
      {{"device", quoted}});
}

/// Compares the rent from the scenario's "prices", --set, --price or the user's topology with the
/// catalog's.
void check_own_rent(const Question& question, const ScenarioSource& source, const Library& library,
                    Notes& notes) {
  try {
    const auto prices =
        open_own_or_named(source.as_argument(library), library, &Library::scenario_file)
            .root()
            .member("prices");
    const bool is_stated = prices && prices->member("price_per_gpu_hour");
    const std::string cluster = topology_argument(source, library);
    // A comparison of clusters checks the rents of its topologies as offers.
    if (!is_stated && !(is_path(cluster) && question.needs_plan)) return;
    const Topology topology = load_topology(cluster, library);
    Problems problems;
    check_rent(is_stated
                   ? Fields(*prices, problems)
                         .quantity<DollarsPerHour>("price_per_gpu_hour", DollarsPerHour{}, true)
                   : topology.price_per_gpu_hour,
               topology, library, [&](const Note& note) { notes.add(note); });
  } catch (const Error&) {  // Loading the scenario reports the error.
  }
}

/// Warns if a longer sequence length leaves the samples as they are. An import stores samples that
/// fill the old limit as their mean length.
void warn_of_kept_lengths(const ScenarioSource& source, const Library& library, Notes& notes) {
  const std::int64_t limit = number_set(source.changes, "training.seq_len", 0);
  if (limit == 0 || std::ranges::any_of(source.changes, overrides_within("training.lengths")) ||
      value_set(source.changes, "training"))
    return;
  const JsonValue root =
      open_own_or_named(source.scenario, library, &Library::scenario_file).root();
  const auto stated = member_at(root, "training.lengths.mean"),
             old_limit = member_at(root, "training.seq_len");
  const auto mean = stated ? stated->as_integer() : std::nullopt;
  if (mean && old_limit && mean == old_limit->as_integer() && *mean < limit)
    notes.warn("samples_keep_length",
               "training.seq_len is only the limit, and the samples keep their " +
                   std::to_string(*mean) + " tokens; --mean-length changes them",
               {{"tokens", std::to_string(*mean)}});
}

/// Returns the value of the field `path` in the question's --set or, if that lacks its section, in
/// the scenario.
std::optional<std::string> stated_by(const Question& question, const std::string& path,
                                     const Library& library) {
  if (question.scenario.empty() || value_set(question.sets, path.substr(0, path.find('.'))))
    return value_set(question.sets, path);
  const auto value = member_at(
      open_own_or_named(question.scenario, library, &Library::scenario_file).root(), path);
  return value ? std::optional(json_or_text(*value)) : std::nullopt;
}

/// Returns the overrides of the flags, and then those of --set. What a flag only implies is omitted
/// if the flag repeats a value that the job has anyway.
Changes given_changes(const Question& question, const Library& library) {
  Changes given = spelled_out(question.flags);
  // Other schedules than the interleaved one have virtual stages too.
  if (const auto stages = value_set(given, "plan.virtual_stages");
      stages && stages == stated_by(question, "plan.virtual_stages", library) &&
      stated_by(question, "plan.schedule", library))
    std::erase(given, "plan.schedule=interleaved");
  std::ranges::move(spelled_out(question.sets), std::back_inserter(given));
  // An object that is removed and then given a field starts empty.
  for (auto change = given.begin(); change != given.end(); ++change)
    if (const Override one(*change);
        one.value == "null" && sets_within({change + 1, given.end()}, one.path))
      *change = one.path + "={}";
  // One epoch is the default, also of a run that has no data set.
  if (value_set(given, "run.epochs") == "1" && !sets_within(given, "run.samples") &&
      stated_by(question, "run.epochs", library).value_or("1") == "1")
    std::erase_if(given, overrides_within("run.epochs"));
  return given;
}

bool leaves_plan_open(const Question& question) {
  const auto sets_plan = overrides_within("plan");
  return question.needs_plan && question.scenario.empty() && question.accumulation_steps == 0 &&
         std::ranges::none_of(question.flags, sets_plan) &&
         std::ranges::none_of(question.sets, sets_plan);
}

ScenarioSource source_without_runs(const Question& question, const Library& library, Notes& notes) {
  Changes given = given_changes(question, library);
  const auto model = value_set(given, "model");
  if (question.scenario.empty() && (!model || !value_set(given, "topology")))
    throw Error(ErrorKind::kUsage,
                "scenario is required: give a shipped name or a file, or --model and --topology, "
                "as in --model llama3-8b --topology h100");
  if (is_listed(value_set(given, "training.objective").value_or(""), kRlMethods))
    throw Error(ErrorKind::kUnsupported, "training.objective: " + std::string(kRlIsNotModeled));
  const std::string length = question.tokens > 0                    ? "--tokens"
                             : number_set(given, "rl.steps", 0) > 0 ? "rl.steps"
                                                                    : "";
  for (const std::string path : {"run.tokens", "run.samples", "rl.steps"})
    if (!length.empty() && path != length && sets_within(given, path) &&
        number_of<double>(value_set(given, path).value_or("")) != question.tokens)
      notes.leave_out("other_run_length",
                      path + ", because " + length + " gives the length of the run",
                      {{"path", path}});
  const UserFiles files = resolve_user_files(std::move(given), question, library, notes);
  if (files.changes.empty() && question.accumulation_steps == 0) return {question.scenario, {}};
  const bool searches_plan =
      !question.needs_plan || (question.fits_plan && leaves_plan_open(question));
  auto [all, note, values] =
      defaults_for({question.scenario, question.flags, files.changes, question.needs_plan,
                    question.num_gpus, question.accumulation_steps, question.open_size,
                    question.tokens, number_set(files.defaults, "run.samples", 0), searches_plan},
                   library);
  if (!note.empty()) notes.assume("default_values", std::move(note), std::move(values));
  all.insert(all.end(), files.defaults.begin(), files.defaults.end());
  all.insert(all.end(), files.changes.begin(), files.changes.end());
  ScenarioSource source =
      changed_source(question.scenario.empty() ? scenario_named_after(*model) : question.scenario,
                     library, std::move(all));
  if (!question.scenario.empty()) {
    drop_rent_of_other_gpu(source, library, notes);
    warn_of_kept_lengths(source, library, notes);
  }
  source.checkpoint = files.checkpoint;
  source.data_set = files.data_set;
  return source;
}

/// Returns whether `question.scenario` is the user's own scenario and contains a measurement.
/// Shipped scenarios are excluded, because predictions already use their measurements.
bool states_own_run(const Question& question, const Library& library) {
  if (question.shows_verdicts &&
      (sets_within(question.sets, "measured") || sets_within(question.sets, "rl.measured")))
    return true;
  const std::string& name = question.scenario;
  if (name.empty() || shipped_files(library, &Library::scenario_file).contains(name)) return false;
  const JsonValue root = open_own_or_named(name, library, &Library::scenario_file).root();
  return root.member("measured") || root.member("published") || member_at(root, "rl.measured");
}

/// Makes `source` learn from the question's measured runs, and returns them for their verdicts.
MeasuredRuns add_training_runs(ScenarioSource& source, const Question& question,
                               const MeasurementContext& context) {
  const bool states_run = states_own_run(question, context.library);
  UserMeasurements measurements = read_user_measurements(question.measured, context);
  if (states_run) measurements.judge_stated_run(source.scenario, context);
  if (states_run && question.learns_from_scenario) measurements.add_run_stated_by(source, context);
  if (!measurements.judged.findings.empty() && measurements.judged.runs.empty())
    throw Error(ErrorKind::kInput,
                {{.file = measurements.judged.findings.front(),
                  .message = "is no training run, but helps to explain one; add that run's step "
                             "time or log with another --measured. "
                             "To predict with a log of nccl-tests, make it a network_profile "
                             "with `stepcast calibrate-network`"}});
  if (!measurements.runs.empty()) measurements.drop_runs_held_by(source, context.library);
  std::ranges::move(measurements.profiles, std::back_inserter(source.changes));
  store_runs(std::move(measurements.runs), source);
  return std::move(measurements.judged);
}

std::int64_t typed_response_length(const Question& question) {
  const std::string path = "rl.response_lengths.mean";
  return number_set(question.sets, path, number_set(question.flags, path, 0));
}

/// Returns the warnings of the scenario's `left_out`, or none if the loader will reject that field.
std::vector<Note> stored_omissions(const ScenarioSource& source, const Library& library) {
  const bool is_changed = std::ranges::any_of(
      source.changes, [](const std::string& change) { return change.starts_with("left_out"); });
  const auto document = open_own_or_named(
      is_changed ? source.as_argument(library) : source.scenario, library, &Library::scenario_file);
  Problems problems;
  const std::vector<Note> warnings = read_left_out(document.root().member("left_out"), problems);
  return problems.all().empty() ? warnings : std::vector<Note>();
}

}  // namespace

ScenarioSource changed_source(const std::string& scenario, const Library& library,
                              Changes changes) {
  if (changes.empty()) return {scenario, {}};
  const JsonValue root = open_own_or_named(scenario, library, &Library::scenario_file).root();
  // In an RL scenario, rl.steps takes precedence over the run's length, and rl.token_budget over
  // plan.micro_batch_size. They must be cleared for the user's override to take effect. A search
  // writes the microbatch size into its plan even if the budget decides.
  const bool is_found_plan = value_set(changes, "plan.dp") && !overrides_any(changes, "plan.dp");
  for (const auto& [path, stronger] : {std::pair{"run.samples", std::string("rl.steps")},
                                       {"run.tokens", "rl.steps"},
                                       {"plan.micro_batch_size", "rl.token_budget"}})
    if ((is_found_plan ? overrides_any(changes, path) : sets_within(changes, path)) &&
        !value_set(changes, stronger) && member_at(root, stronger))
      changes.push_back(stronger + "=null");
  changes = without_restated_run(spelled_out(std::move(changes)), root, library);
  // Without a scenario, the number of GPUs may be a default, which must not change a given plan.
  const bool has_outdated_dp =
      (value_set(changes, "plan") ? sets_within(changes, "plan.dp")
                                  : member_at(root, "plan.dp").has_value()) &&
      (overrides_any(changes, "plan.tp plan.pp plan.cp") ||
       (overrides_any(changes, "num_gpus") && root.member("plan")));
  const bool has_gpus =
      value_set(changes, "num_gpus").value_or(root.member("num_gpus") ? "" : "null") != "null";
  if (has_outdated_dp && has_gpus && !overrides_any(changes, "plan.dp"))
    changes.emplace_back("plan.dp=null");
  return {scenario, std::move(changes)};
}

Scenario ScenarioSource::load(const Library& library) const {
  Scenario loaded = load_with_imported_keys(scenario, library, changes);
  for (const Note& warning : notes.warnings()) loaded.add_input_warning(warning);
  return loaded;
}

OpenScenario ScenarioSource::load_open(const Library& library, std::int64_t num_gpus) const {
  OpenScenario open = load_changed_open_scenario(scenario, library, changes, num_gpus);
  for (const Note& warning : notes.warnings()) open.scenario.add_input_warning(warning);
  return open;
}

RlScenario ScenarioSource::load_rl(const Library& library) const {
  RlScenario loaded = load_rl_scenario(scenario, library, changes);
  for (const Note& warning : notes.warnings()) loaded.trainer.add_input_warning(warning);
  return loaded;
}

bool ScenarioSource::is_rl(const Library& library) const {
  return kind_of(scenario, changes, library) == WorkloadKind::kRl;
}

std::string ScenarioSource::as_argument(const Library& library) const {
  return changes.empty() ? scenario : changed_scenario_text(scenario, library, changes);
}

ScenarioSource resolve(const Question& question, const Library& library) {
  Notes notes(question.on_note);
  ScenarioSource source = source_without_runs(question, library, notes);
  source.has_usual_plan = leaves_plan_open(question) && !source.is_rl(library);
  const std::vector<Note> omissions =
      question.scenario.empty() ? std::vector<Note>() : stored_omissions(source, library);
  for (const Note& omission : omissions) notes.add(omission);
  if (!question.has_several_clusters) check_own_rent(question, source, library, notes);
  update_stored_runs(source, question, library, notes);
  AskedJob job(source, question, library, notes);
  if (!question.measured.empty() || ((question.learns_from_scenario || question.shows_verdicts) &&
                                     states_own_run(question, library))) {
    // Only the runs of --measured need the topology. Reading it would report just the first error
    // of an invalid scenario.
    const std::string topology = question.has_several_clusters || question.measured.empty()
                                     ? ""
                                     : topology_argument(source, library);
    std::vector<std::string> readings = question.measured_as;
    const bool needs_descriptions = std::erase(readings, "described") > 0;
    const MeasurementContext context{
        topology,
        library,
        notes,
        question.on_work,
        topology.empty() ? UsedProfiles() : used_profiles(source, library),
        &job,
        readings,
        question.shows_verdicts,
        needs_descriptions};
    MeasuredRuns judged = source.is_rl(library) ? add_rl_runs(source, question.measured, context,
                                                              typed_response_length(question))
                                                : add_training_runs(source, question, context);
    // A probe folder can bring new profiles, and a run can name some that the question lacks.
    if (!topology.empty() || !question.compared_topologies.empty())
      update_stored_runs(source, question, library, notes);
    // A log that describes its own run lacks the environment that the job's script sets.
    for (MeasuredRun& run : judged.runs)
      for (const Note& omission : omissions)
        if (run.is_of_job) run.scenario.add_input_warning(omission);
    if (!question.shows_verdicts) note_verdicts(judged, notes);
    if (!judged.runs.empty()) source.measured = std::make_shared<MeasuredRuns>(std::move(judged));
  }
  if (source.has_usual_plan && question.fits_plan && !job.has_chosen_plan())
    choose_default_plan(source, question, library, notes);
  if (question.needs_plan && !question.scenario.empty())
    if (auto warning = release_warning(source.scenario, library, source.changes))
      notes.add(std::move(*warning));
  source.notes = std::move(notes).without_listener();
  return source;
}

}  // namespace stepcast
