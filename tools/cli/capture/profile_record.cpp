#include "tools/cli/capture/profile_record.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>

#include "sim/base/file_io.h"
#include "sim/base/input_guard.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/frameworks/accelerate_rules.h"
#include "sim/predict/load/load_capture.h"
#include "sim/stepcast.h"
#include "sim/workload/recorded_step.h"
#include "tools/cli/capture/recipes.h"
#include "tools/cli/commands.h"

namespace stepcast::cli {
namespace {

constexpr double kDefaultBudget = 60;

/// Returns the JSON of tools/python/stepcast_capture/timing/request.py.
std::string request_of(const RecordProfileArguments& arguments, const Scenario& scenario,
                       bool is_own, const std::string& output) {
  const RecordOrigin& origin = scenario.recorded->origin;
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object();
  json.member("record", std::filesystem::absolute(origin.file).string());
  json.member("output", output);
  json.member("device", scenario.topology.device.name);
  json.member("gpu", runs_on_cpus(scenario) ? -1 : arguments.gpu);
  // The ranks of CPUs share memory and run their own collectives, so they are timed together.
  json.member("ranks", runs_on_cpus(scenario) ? origin.ranks : 1);
  json.member("rounds", arguments.rounds);
  json.member("budget", arguments.budget.value_or(kDefaultBudget));
  json.member("runs_compiled_code", is_own || arguments.runs_compiled);
  json.end_object();
  return json.text();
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
      isolated.run({.words = {python, "-B", recorder_file("timing/__main__.py", library),
                              request_of(arguments, scenario, recipe.has_value(), result)},
                    .closes_network = recipe && recipe->command.closes_network},
                   "profile: your PyTorch runs the step's operators.");
  if (ending.code != 0)
    isolated.fail(ending,
                  ending.code == static_cast<int>(ErrorKind::kUnsupported) ? ErrorKind::kUnsupported
                                                                           : ErrorKind::kLiveRank,
                  scenario.file + ": its operators were not timed; the reason is above");
  return read_json_file(result);
}

/// Returns the scenario's profile, or the one in the output file, which is then extended.
DeviceProfile profile_to_extend(const RecordProfileArguments& arguments, const Scenario& scenario,
                                const Library& library) {
  if (arguments.output.empty() || !std::filesystem::exists(arguments.output))
    return scenario.device_profile;
  DeviceProfile earlier = [&] {
    const InputGuard not_an_input;
    return load_device_profile(std::filesystem::absolute(arguments.output), library);
  }();
  allow_update(arguments.output);
  if (arguments.again) return scenario.device_profile;
  if (!is_timed_on(earlier, scenario.topology.device.name))
    throw Error(ErrorKind::kInput, arguments.output + ": is a profile of " + earlier.device +
                                       ", not of " + scenario.topology.device.name +
                                       "; name another file, or measure anew with --again");
  return earlier;
}

std::string summary_json(const JsonValue& result, const Report& before, const Report& after) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.operator_profile/1");
  json.member("machine", *result.member("machine")->as_string());
  json.member("operators", result.member("operators")->elements().size());
  json.member("profiled_share", after.facts->profiled_share);
  json.member("step_time_before_s", before.step_time.value());
  json.member("step_time_s", after.step_time.value());
  json.member("relative_sigma_before", before.relative_sigma);
  json.member("relative_sigma", after.relative_sigma);
  json.key("left_out");
  json.begin_object();
  const JsonValue left_out = *result.member("left_out");
  for (const std::string& name : left_out.keys())
    json.member(name, *left_out.member(name)->as_string());
  json.end_object();
  json.end_object();
  return json.text();
}

std::string summary_text(const JsonValue& result, const Report& before, const Report& after) {
  std::string text =
      printed("Timed %zu distinct operators on %s, which take %.0f %% of the kernels' time\n",
              result.member("operators")->elements().size(),
              result.member("machine")->as_string()->c_str(), 100 * after.facts->profiled_share);
  for (const auto& [label, report] : {std::pair{"before", &before}, {"now", &after}})
    text +=
        printed("  %-7s step of %s; 90 %% interval %s to %s\n", label,
                to_text(report->expected_step_time).c_str(), to_text(report->step_time_low).c_str(),
                to_text(report->step_time_high).c_str());
  const JsonValue left_out = *result.member("left_out");
  for (const std::string& name : left_out.keys())
    text += "  not timed: " + name + ": " + *left_out.member(name)->as_string() + "\n";
  return text;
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
  const Report before = predict(scenario).report;
  const JsonValue result = time_operators(arguments, scenario, library).root();
  abort_if_interrupted();
  Problems problems;
  TimedOperators timed = read_timed_operators(*result.member("operators"), problems);
  problems.raise_if_any();
  if (timed.empty())
    throw Error(ErrorKind::kUnsupported, scenario.file + ": none of its operators could run here");
  const std::string& device = scenario.topology.device.name;
  // Another device's operators would count as measured on this one.
  if (profile.device == device) timed.merge(profile.operators);
  profile.operators = std::move(timed);
  const std::string base =
      std::exchange(profile.name, std::filesystem::path(arguments.output).stem());
  if (profile.name.empty()) profile.name = "profile";
  profile.device = device;
  profile.same_as = profile.also_for = {};
  profile.provenance = {{"machine", *result.member("machine")->as_string()},
                        {"torch", *result.member("torch")->as_string()}};
  JsonWriter json;
  write_device_profile(json, profile, "the profile " + base);
  if (!arguments.output.empty()) write_output(arguments.output, json.text());
  const InputGuard reading;
  const std::vector<std::string> with_profile = {"device_profile=" + json.text()};
  const Report after =
      predict(load_changed_scenario(arguments.scenario, library, with_profile)).report;
  print(arguments.json ? summary_json(result, before, after) : summary_text(result, before, after));
  if (!arguments.output.empty())
    std::fprintf(stderr, "add --set device_profile=%s to predict or search\n",
                 arguments.output.c_str());
  return 0;
}

}  // namespace stepcast::cli
