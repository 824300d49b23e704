#include "tools/cli/capture/profile_record.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "sim/base/answer/plain_answer.h"
#include "sim/base/input_guard.h"
#include "sim/base/output/output_path.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/capture/profiled_calls.h"
#include "sim/frameworks/accelerate_rules.h"
#include "sim/predict/load/load_capture.h"
#include "sim/report/report_json.h"
#include "sim/report/weak_grounds.h"
#include "sim/stepcast.h"
#include "sim/workload/recorded_step.h"
#include "tools/cli/capture/recipes.h"
#include "tools/cli/capture/replay_review.h"
#include "tools/cli/commands.h"
#include "tools/cli/profile_files.h"

namespace stepcast::cli {
namespace {

constexpr double kDefaultBudget = 60;

/// Returns the timing request as JSON, which tools/python/stepcast_capture/timing/request.py reads.
std::string request_of(const RecordProfileArguments& arguments, const Scenario& scenario,
                       bool is_own, const std::string& output) {
  const RecordOrigin& origin = scenario.recorded->origin;
  const Device& device = scenario.topology.device;
  return json_line(Figures{
      {"record", std::filesystem::absolute(origin.file).string()},
      {"output", output},
      {"device", device.name},
      {"num_sms", device.num_sms},
      {"memory_bytes", device.memory_capacity},
      {"power_limit", power_limit_of(device, scenario.stack)},
      {"gpu", runs_on_cpus(scenario) ? -1 : arguments.gpu},
      // On CPUs, time the operators of all ranks concurrently, because the ranks share the host's
      // memory and execute their collectives on the CPU. On a GPU, time only one rank.
      {"ranks", runs_on_cpus(scenario) ? origin.ranks : 1},
      {"rounds", arguments.rounds},
      {"budget", arguments.budget.value_or(kDefaultBudget)},
      {"runs_compiled_code", is_own || arguments.runs_compiled}});
}

/// Returns the captured command's environment assignments (NAME=VALUE) to apply when replaying its
/// operators, since they may select a GPU or its libraries. Omits variables that are empty or
/// already set in the current environment. Also omits PYTHONPATH, because the replay imports none
/// of the script's packages.
std::vector<std::string> variables_for_replay(const std::optional<CaptureRecipe>& recipe) {
  if (!recipe) return {};
  std::vector<std::string> variables = recipe->command.variables;
  std::erase_if(variables, [](const std::string& word) {
    const std::string name = word.substr(0, word.find('='));
    return std::getenv(name.c_str()) != nullptr || name == "PYTHONPATH" || word == name + "=";
  });
  return variables;
}

JsonDocument time_operators(const RecordProfileArguments& arguments, const Scenario& scenario,
                            const Library& library) {
  const auto recipe = remembered_recipe(scenario.recorded->origin.file);
  const bool knows_python = recipe && std::filesystem::exists(recipe->python);
  const std::string python = !arguments.python.empty() ? arguments.python
                             : knows_python            ? recipe->python
                                                       : "python3";
  IsolatedRun isolated;
  const std::string result = isolated.shared_folder() + "/result";
  const Ending ending =
      isolated.run({.variables = variables_for_replay(recipe),
                    .words = {python, "-B", recorder_file("timing/__main__.py", library),
                              request_of(arguments, scenario, recipe.has_value(), result)},
                    // Without a recipe, no code of a script runs unless the user has asked for it.
                    .accepts_weak_isolation = !recipe || recipe->command.accepts_weak_isolation ||
                                              recipe->command.reach == Reach::kEverything},
                   "profile: your PyTorch runs the step's operators.");
  if (ending.code != 0)
    isolated.fail(ending,
                  ending.code == static_cast<int>(ErrorKind::kUnsupported) ? ErrorKind::kUnsupported
                                                                           : ErrorKind::kLiveRank,
                  scenario.file + ": its operators were not timed; the reason is above");
  return read_json_file(result);
}

/// Returns the device profile to which the new measurements are added. This is the profile in the
/// output file if that file exists and --again is not given, and the scenario's profile otherwise.
DeviceProfile profile_to_extend(const RecordProfileArguments& arguments, const Scenario& scenario,
                                const Library& library) {
  if (!is_existing_file(arguments.output)) return scenario.device_profile;
  DeviceProfile earlier = [&] {
    const InputGuard not_an_input;
    return load_device_profile(std::filesystem::absolute(arguments.output), library);
  }();
  allow_update(arguments.output);
  if (arguments.again) {
    std::fprintf(stderr,
                 "%s: --again replaces this profile, with its %zu operators and %zu points\n",
                 arguments.output.c_str(), earlier.operators.size(), earlier.points.all().size());
    return scenario.device_profile;
  }
  if (!is_timed_on(earlier, scenario.topology.device.name))
    throw Error(ErrorKind::kInput, arguments.output + ": is a profile of " + earlier.device +
                                       ", not of " + scenario.topology.device.name +
                                       "; name another file, or measure anew with --again");
  return earlier;
}

using Conditions = decltype(DeviceProfile::provenance);

Conditions settings_of_record(const Record& record, const Scenario& scenario) {
  Conditions settings;
  if (!runs_on_cpus(scenario))
    for (const KernelSetting& setting : kernel_settings())
      settings.emplace_back(setting.key, setting.value_in(record));
  return settings;
}

/// Returns the entries of `conditions`, the settings of a new measurement, that the profile
/// `earlier` also records. Only these are known to hold for both the old and the new operator
/// times. Throws Error(kInput) if a value differs.
Conditions shared_conditions(Conditions conditions, const DeviceProfile& earlier) {
  if (earlier.operators.empty()) return conditions;
  std::erase_if(conditions,
                [&](const auto& entry) { return provenance_of(earlier, entry.first).empty(); });
  for (const auto& [key, value] : conditions)
    if (const std::string other = provenance_of(earlier, key); other != value)
      throw Error(ErrorKind::kInput, "the device profile " + earlier.name + " was timed with " +
                                         key + " = " + other + ", and this run has " + value +
                                         "; name another file, or measure anew with --again");
  return conditions;
}

Conditions texts_by_key(const JsonValue& object) {
  Conditions texts;
  for (const std::string& key : object.keys())
    texts.emplace_back(key, *object.member(key)->as_string());
  return texts;
}

/// Reads the operator times that timing/request.py has measured, and rejects those that are faster
/// than the hardware allows.
ReplayReview reviewed_result(const JsonValue& result, const Record& record,
                             const Scenario& scenario) {
  Problems problems;
  TimedOperators timed = read_timed_operators(*result.member("operators"), problems);
  problems.raise_if_any();
  const Conditions left_out = texts_by_key(*result.member("left_out"));
  if (timed.empty())
    throw Error(ErrorKind::kUnsupported,
                scenario.file + ": none of its operators could run here" +
                    (left_out.empty() ? "" : "; " + left_out[0].first + ": " + left_out[0].second));
  ReplayReview review = review_replay(std::move(timed), record, scenario);
  review.left_out.insert(left_out.begin(), left_out.end());
  for (const JsonValue& warning : result.member("warnings")->elements())
    review.warnings.push_back({.code = *warning.member("code")->as_string(),
                               .text = *warning.member("text")->as_string()});
  return review;
}

/// `after` is the prediction of `profiled`, the scenario with the new profile.
Answer operator_profile_answer(const std::string& machine, const ReplayReview& review,
                               const Report& before, const Scenario& profiled,
                               const Report& after) {
  std::string text =
      fmt::format("Timed {} distinct operators on {}, which take {:.0f} % of the kernels' time\n",
                  review.timed.size(), machine, 100 * after.facts->profiled_share);
  for (const auto& [label, report] : {std::pair{"before", &before}, {"now", &after}})
    text += fmt::format("  {:7} step of {}; likely {} to {}\n", label,
                        to_text(report->expected_step_time), to_text(report->step_time_p10),
                        to_text(report->step_time_p90));
  text += fmt::format("  {}\n", review.check);
  Figures left_out;
  for (const auto& [name, reason] : review.left_out) {
    left_out.add(name, reason);
    text += fmt::format("  not timed: {}: {}\n", name, reason);
  }
  for (const Note& warning : review.warnings) text += fmt::format("  warning: {}\n", warning.text);
  return {.schema = "stepcast.operator_profile/2",
          .figures = {{"machine", machine},
                      {"operators", review.timed.size()},
                      {"profiled_share", after.facts->profiled_share},
                      step_time_figures(after),
                      {"expected_step_time_before_s", before.expected_step_time},
                      {"step_time_p10_before_s", before.step_time_p10},
                      {"step_time_p90_before_s", before.step_time_p90},
                      {"relative_sigma_before", before.relative_sigma},
                      {"simulated", Figures{{"step_time_before_s", before.step_time}}},
                      {"replay_ratio", when(review.replay_ratio > 0, review.replay_ratio)},
                      {"check", review.check},
                      {"left_out", left_out},
                      noted(review.warnings),
                      noted(notes_of(profiled, after))},
          .document = verbatim_document("Operators of " + profiled.name, text, review.warnings)};
}

}  // namespace

void RecordProfileArguments::declare(Options& options, const Option& scenario_option) {
  options
      .add("--python", python,
           "for a capture: the Python whose PyTorch runs its operators (default: the one that "
           "captured it, or python3)")
      .needs(scenario_option);
  options
      .add("--run-compiled", runs_compiled,
           "for a capture from another machine: run the compiled code in its record, which you "
           "must trust like a script")
      .needs(scenario_option);
}

int profile_record(const RecordProfileArguments& arguments) {
  const Library library = find_library();
  const Scenario scenario = load_scenario(arguments.scenario, library);
  if (arguments.on != "auto" && (arguments.on == "cpu") != runs_on_cpus(scenario))
    throw Error(ErrorKind::kUsage,
                "--device " + arguments.on + ": the script has chosen its operators for " +
                    scenario.topology.device.name +
                    "; capture it for that device, on CPUs with --topology cpu-2");
  DeviceProfile profile = profile_to_extend(arguments, scenario, library);
  const std::string& device = scenario.topology.device.name;
  // Discard the existing operator times with --again, or if they were measured on another device.
  // Otherwise they would be saved as measurements of this device.
  if (profile.device != device || arguments.again) profile.operators.clear();
  const Record record = load_record(scenario.recorded->origin.file);
  const Conditions settings = shared_conditions(settings_of_record(record, scenario), profile);
  const Report before = predict(scenario).report;
  const JsonValue result = time_operators(arguments, scenario, library).root();
  abort_if_interrupted();
  const ReplayReview review = reviewed_result(result, record, scenario);
  const JsonValue conditions = *result.member("conditions");
  const std::string machine = *conditions.member("machine")->as_string();
  profile.provenance = shared_conditions(texts_by_key(conditions), profile);
  profile.provenance.insert(profile.provenance.end(), settings.begin(), settings.end());
  for (const auto& [key, timed] : review.timed) profile.operators[key] = timed;
  const std::string file = arguments.output.empty() ? new_profile_file() : arguments.output;
  const std::string base =
      std::exchange(profile.name, file.empty() ? "profile" : name_for_contents(file));
  profile.device = device;
  profile.same_as = profile.also_for = {};
  JsonWriter json;
  write_device_profile(json, profile, "the profile " + base);
  if (!file.empty()) write_output(file, json.text());
  publish_outputs();  // The timings are kept even if the prediction fails.
  const InputGuard reading;
  const std::vector<std::string> with_profile = {"device_profile=" + json.text()};
  const Scenario profiled = load_changed_scenario(arguments.scenario, library, with_profile);
  print_answer(operator_profile_answer(machine, review, before, profiled, predict(profiled).report),
               arguments, {.is_long_work = true, .is_whole = true});
  const auto command = with_profile_flag({"stepcast", "predict", arguments.scenario}, file);
  print_about_files(profile_command_text(command));
  return 0;
}

}  // namespace stepcast::cli
