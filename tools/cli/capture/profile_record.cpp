#include "tools/cli/capture/profile_record.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <utility>
#include <vector>

#include "sim/base/answer/plain_answer.h"
#include "sim/base/input_guard.h"
#include "sim/base/messages/note.h"
#include "sim/base/output/output_path.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/capture/profiled_calls.h"
#include "sim/capture/record.h"
#include "sim/capture/recorded_kernels.h"
#include "sim/frameworks/accelerate_rules.h"
#include "sim/predict/hardware.h"
#include "sim/predict/load/load_capture.h"
#include "sim/report/report_json.h"
#include "sim/report/weak_grounds.h"
#include "sim/scenario/scenario.h"
#include "sim/stepcast.h"
#include "sim/workload/recorded_step.h"
#include "tools/cli/capture/recipes.h"
#include "tools/cli/commands.h"
#include "tools/cli/profile_files.h"

namespace stepcast::cli {
namespace {

// Checks the operator times measured by `stepcast profile --for` against the device's peak
// throughput, the cost model's estimates, and the trace of a real training step.

struct ReplayReview {
  /// The operator times that passed the checks, each annotated with `replay_ratio`.
  TimedOperators timed;
  /// Maps the name of each rejected operator to the reason.
  std::map<std::string, std::string> left_out = {};
  std::vector<Note> warnings = {};
  /// The operators' replayed time divided by their time in a traced real step; 0 without a trace.
  double replay_ratio = 0;
  /// A message with the result of comparing the replay with the traced real step.
  std::string check = {};
};

/// The total time of all calls of one operator: `replayed` as measured in the replay, and
/// `reference` according to the cost model or a traced real step.
struct ComparedTimes {
  Seconds replayed, reference;

  double difference() const { return std::abs((replayed - reference).value()); }
};

using TimesByName = std::map<std::string, ComparedTimes>;

ComparedTimes sum_of_operators(const TimesByName& times) {
  ComparedTimes sum;
  for (const auto& [name, each] : times) {
    sum.replayed += each.replayed;
    sum.reference += each.reference;
  }
  return sum;
}

Seconds time_of_kernels(const std::vector<Kernel>& kernels, const CostModel& costs) {
  Seconds time;
  for (const Kernel& kernel : kernels) time += costs.kernel(kernel).time;
  return time;
}

/// Removes from `review` the times that are faster than the device's peak throughput allows.
/// Returns the remaining times by operator name, each paired with the cost model's estimate.
TimesByName reject_impossible(const Record& record, const Scenario& scenario,
                              const CostModel& costs, ReplayReview& review) {
  const Device& device = scenario.topology.device;
  TimesByName accepted;
  Seconds rejected;
  for (const auto& [key, call] : distinct_calls(record, device)) {
    const auto timed = review.timed.find(key);
    if (timed == review.timed.end()) continue;
    const auto count = static_cast<double>(call.count);
    const Seconds modeled = time_of_kernels(call.launched, costs) * count;
    if (timed->second.time >= call.least_time) {
      accepted[call.name].replayed += timed->second.time * count;
      accepted[call.name].reference += modeled;
      continue;
    }
    review.left_out[call.name] = "a call took " + to_text(timed->second.time) +
                                 ", but needs at least " + to_text(call.least_time) +
                                 " at the peak rates of " + device.name;
    rejected += modeled;
    review.timed.erase(timed);
  }
  if (rejected > sum_of_operators(accepted).reference) {
    const auto& [name, reason] = *review.left_out.begin();
    throw Error(ErrorKind::kLiveRank,
                scenario.file + ": most of the measured times are impossible, so no profile is " +
                    "written (" + name + ": " + reason +
                    "); check that the GPU is real, and that its kernels run");
  }
  return accepted;
}

/// Warns of measured times that differ greatly from the cost model's. They are kept, since the
/// model may be wrong.
void warn_of_surprising_times(const TimesByName& times, ReplayReview& review) {
  constexpr double kSurprisingFactor = 3, kNoticeableShare = 0.05;
  const double noticeable = kNoticeableShare * sum_of_operators(times).replayed.value();
  for (const auto& [name, each] : times) {
    const auto [shorter, longer] = std::minmax(each.replayed, each.reference);
    if (longer > shorter * kSurprisingFactor && each.difference() > noticeable)
      review.warnings.push_back(
          {.code = "surprising_operator_time",
           .text = name + " takes " + to_text(each.replayed) + " in a step, and " +
                   to_text(each.reference) +
                   " by its model; check it against a real step on an idle GPU",
           .fields = {{"operator", name}}});
  }
}

/// Pairs each operator's replayed time on `rank` with its time in the traced real step. To match
/// the trace, host-device copies are skipped and all compiled kernels are summed under the name
/// "inductor". A call that was not replayed uses the cost model's time.
TimesByName beside_traced_step(const RankRecord& rank, const TimedOperators& timed,
                               const Published& measured, const CostModel& costs) {
  TimesByName times;
  RecordedKernels kernels(rank, timed);
  for (const StepEntry& entry : rank.step)
    if (const auto* op = std::get_if<RecordedOperator>(&entry)) {
      const std::string& name = rank.text(op->name);
      if (name != "host_to_device" && name != "device_to_host")
        times[name.starts_with("inductor.") ? "inductor" : name].replayed +=
            time_of_kernels(kernels.launched(*op).kernels, costs);
    }
  for (const auto& [name, time] : measured.operator_times) times[name].reference = time;
  return times;
}

void compare_with_traced_step(const TimesByName& times, const Device& device,
                              ReplayReview& review) {
  const ComparedTimes sum = sum_of_operators(times);
  review.replay_ratio =
      std::clamp(std::round(1000 * (sum.replayed / sum.reference)) / 1000, 0.001, 1000.0);
  for (auto& [key, timed] : review.timed) timed.replay_ratio = review.replay_ratio;
  if (replay_agrees(review.replay_ratio, device)) {
    review.check = "check passed: " + replay_ratio_text(review.replay_ratio);
    return;
  }
  const auto& [name, worst] = *std::ranges::max_element(
      times, {}, [](const auto& entry) { return entry.second.difference(); });
  review.check = "check failed: " + replay_ratio_text(review.replay_ratio) + "; " + name +
                 " differs most, with " + to_text(worst.replayed) + " instead of " +
                 to_text(worst.reference);
}

/// Checks `timed`, the measured times of the operator calls in `record`, which is the capture
/// record of `scenario`. Rejects times that are faster than the hardware allows. Throws
/// Error(kLiveRank) if the rejected calls make up most of the modeled time, because the timer or
/// the device must then be faulty.
ReplayReview review_replay(TimedOperators timed, const Record& record, const Scenario& scenario) {
  const CostModel costs = cost_models(scenario).front();
  const Device& device = scenario.topology.device;
  ReplayReview review{.timed = std::move(timed)};
  const TimesByName accepted = reject_impossible(record, scenario, costs, review);
  // Skip the comparison with the cost model on CPUs. Their cost model describes stepcast's own
  // kernels on a different machine, so it says little about these PyTorch times.
  if (device.generation != "cpu") warn_of_surprising_times(accepted, review);
  if (scenario.published.operator_times.empty())
    review.check = "not checked against a real step; run `stepcast capture --measure` first";
  else
    compare_with_traced_step(
        beside_traced_step(record.ranks.front(), review.timed, scenario.published, costs), device,
        review);
  return review;
}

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
