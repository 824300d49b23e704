// Reads and checks the measured runs of reinforcement learning (RL) jobs.
#include <algorithm>
#include <filesystem>
#include <map>
#include <set>
#include <tuple>

#include "sim/apps/interop/importers/logs/log_measurement.h"
#include "sim/apps/judge/runs/judged_runs.h"
#include "sim/apps/judge/runs/measurements.h"
#include "sim/apps/judge/runs/run_checks.h"
#include "sim/apps/rl/rl/rl_prediction.h"
#include "sim/apps/rl/verl/verl_import.h"
#include "sim/base/file_pieces.h"
#include "sim/base/output/output_path.h"
#include "sim/base/quantity_text.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

Draft measured_rl_run(const std::string& path, const MeasurementContext& context,
                      std::int64_t response_length) {
  const auto refuse = [&](const std::string& why) {
    throw Error(ErrorKind::kInput, {{.file = path, .message = why}});
  };
  if (is_typed_value(path)) {
    const Draft job = context.job->subject_of(path);
    const LogMeasurement typed =
        typed_measurement(path, load_rl_draft(job, context.library).trainer, context.readings);
    if (typed.times.throughput != RunTimes::Throughput::kNone ||
        typed.figures.step_time == Seconds(0) || typed.figures.peak_memory > Bytes(0))
      refuse(
          "is not a step time, the only figure of an RL run that can be typed; write one such as "
          "95s");
    return {scenario_argument(job, context.library),
            context.library,
            {R"(rl.measured={"step_time": ")" + number_text(typed.figures.step_time.value(), 12) +
             " s\"}"}};
  }
  std::string scenario = path;
  const std::size_t plus = std::filesystem::exists(path) ? std::string::npos : path.rfind('+');
  if (const std::string file = path.substr(0, plus); is_verl_file(file)) {
    if (context.topology.empty())
      refuse("does not name its cluster; run `stepcast import auto " + path +
             " --topology NAME -o " + unused_file_name("run", ".json") +
             "`, and give that file to --measured");
    context.notes.assume("cluster_of_run", path + " is taken to be from the question's cluster",
                         {{"file", path}});
    scenario = import_verl({.file = file,
                            .log = plus == std::string::npos ? "" : path.substr(plus + 1),
                            .options = {.topology = context.topology},
                            .unlogged_length = response_length},
                           context.library)
                   .scenario;
  } else if (!path.ends_with(".json") || !Draft(path, context.library).has("rl")) {
    refuse(
        "is neither a log of verl nor a scenario with rl.measured, and an RL question learns only "
        "from those");
  }
  const RlScenario run = load_rl_scenario(scenario, context.library);
  if (run.rl.measured.step_time == Seconds(0))
    refuse(
        "has no measured step; a log needs a step after the first that has neither a validation "
        "nor a checkpoint");
  return {scenario, context.library, context.profiles.changes_for(run.trainer)};
}

/// Returns `path`, or the scenarios and logs in it if it is a folder.
std::set<std::string> rl_files_in(const std::string& path, Notes& notes) {
  if (std::error_code failed; !std::filesystem::is_directory(path, failed)) return {path};
  FoundRuns found;
  find_runs(path, found, notes);
  std::set<std::string> files;
  for (const RunFiles& run : found.runs) {
    const bool needs_script = !run.log.empty() && !run.is_scenario && !run.is_fallback;
    if (run.is_scenario || run.log.empty()) files.insert(run.file);
    if (!run.log.empty()) files.insert(needs_script ? run.file + "+" + run.log : run.log);
  }
  return files;
}

/// Returns a message if the measured phase times are implausible, and "" otherwise. Their sum is
/// allowed to exceed the step time somewhat, because each phase time is a separate median.
std::string wrong_phases_text(const RlSettings& rl, const ByPhase<Seconds>& simulated) {
  constexpr double kMaxRatioToStep = 1.5;
  const MeasuredPhases& measured = rl.measured;
  const Seconds training = measured.log_probs + measured.reference + measured.update;
  const Seconds phases = rl.staleness > 0 ? training : training + measured.generation;
  if (phases > measured.step_time * kMaxRatioToStep)
    return "its phases take " + to_text(phases) + " of a step of " + to_text(measured.step_time) +
           "; check the units";
  // Skip the check of the generation time in asynchronous RL, where a log may record only how long
  // the trainer waited for generation.
  for (const auto& [name, time, phase] :
       {std::tuple{"update", measured.update, kUpdatePass},
        {"generation", rl.staleness > 0 ? Seconds(0) : measured.generation, kGeneration}})
    if (time > Seconds(0) && time * kWrongUnitFactor < simulated[phase])
      return std::string(name) + " = " + to_text(time) + ", but it is simulated as " +
             to_text(simulated[phase]) + "; check the unit";
  return "";
}

MeasuredRun judged_rl_run(const std::string& name, const RlScenario& run,
                          const RlPrediction& prediction) {
  MeasuredRun judged{.name = name, .scenario = run.trainer, .report = prediction.report};
  judged.scenario.published = {};
  judged.scenario.published.step_time = run.rl.measured.step_time;
  return judged;
}

/// Notes the failure of the run, if `argument` is a log or a pair with a log that shows one.
void note_failure_of_rl_log(const std::string& argument, const MeasurementContext& context,
                            RunTimes& times) {
  for (const std::string& file : {argument, argument.substr(argument.find('+') + 1)})
    if (std::error_code failed;
        spool_if_piped(file) || std::filesystem::is_regular_file(file, failed)) {
      std::vector<Note> notes;
      add_logged_failure(read_training_log(file), context.readings, times, notes);
      for (const Note& note : notes) context.notes.add(note_about_file(argument, note));
      return;
    }
}

/// Collects measured RL runs. Each run is simulated and must pass the same plausibility checks as
/// other measured runs (run_checks.h).
class RlRuns {
 public:
  RlRuns(const MeasurementContext& context, std::int64_t response_length)
      : context_(context), response_length_(response_length) {}

  void add(const std::string& file, MeasuredRuns& judged) {
    if (context_.on_work) context_.on_work("simulating " + file);
    spool_if_piped(file);
    const Draft source = measured_rl_run(file, context_, response_length_);
    const RlScenario run = load_rl_draft(source, context_.library);
    const RlPrediction prediction = finish_prediction(run, rl_work(run));
    const Seconds measured = run.rl.measured.step_time, simulated = prediction.report.step_time;
    MeasuredRun one = judged_rl_run(file, run, prediction);
    note_failure_of_rl_log(file, context_, one.times);
    add_judged_run(std::move(one), judged.runs);
    Observation step;
    step.regime = prediction.report.regime;
    step.time_ratio = measured / simulated;
    if (const std::string reason = wrong_unit_text(measured, simulated, step); !reason.empty())
      return context_.notes.leave_out(kImplausibleRun, file + ": " + reason, {{"file", file}});
    if (const std::string reason = wrong_phases_text(run.rl, prediction.simulated); !reason.empty())
      return context_.notes.leave_out(kImplausibleRun, file + ": " + reason, {{"file", file}});
    runs_.push_back({.file = file, .observation = std::move(step)});
    details_[file] = {
        stored_rl_run(observation_of(run, prediction.simulated), source, context_.library),
        file + ": its responses have " + with_thousands(run.rl.responses.mean) +
            " tokens; the question keeps its own --response-length"};
  }

  std::vector<std::string> checked() {
    drop_repeated_and_outlying_runs(runs_, context_.notes);
    std::vector<std::string> observations;
    for (const CheckedRun& run : runs_) {
      const auto& [observation, summary] = details_.at(run.file);
      if (!is_typed_value(run.file))
        context_.notes.name_source("measured_rl_run", summary, {{"file", run.file}});
      if (const std::string text = surprise_text(run.observation); !text.empty())
        context_.notes.warn("surprising_run", run.file + ": " + text, {{"file", run.file}});
      observations.push_back(observation);
    }
    return observations;
  }

 private:
  const MeasurementContext& context_;
  const std::int64_t response_length_;
  std::vector<CheckedRun> runs_;
  // Maps each run's file to its element of `rl.observations` and to a summary for the user.
  std::map<std::string, std::pair<std::string, std::string>> details_;
};

}  // namespace

MeasuredRuns add_rl_runs(Draft& source, std::span<const std::string> paths,
                         const MeasurementContext& context) {
  const std::size_t earlier_notes = context.notes.all().size();
  const std::string length = "rl.response_lengths.mean";
  RlRuns runs(context, source.is_given(length) ? source.count(length, 0) : 0);
  MeasuredRuns judged;
  for (const std::string& path : paths)
    for (const std::string& file : rl_files_in(path, context.notes)) try {
        runs.add(file, judged);
      } catch (const Error& error) {
        if (file == path) throw;
        context.notes.leave_out(kUnreadableRun, error.problems().front().text(), {{"file", file}});
      }
  if (paths.empty()) {
    if (!context.shows_verdicts) return judged;
    const RlScenario job = load_rl_draft(source, context.library);
    if (job.rl.measured.step_time > Seconds(0))
      judged.runs.push_back(
          judged_rl_run(job.trainer.name, job, finish_prediction(job, rl_work(job))));
    return judged;
  }
  const std::vector<std::string> observations = runs.checked();
  if (observations.empty())
    reject_without_runs(paths, std::span(context.notes.all()).subspan(earlier_notes));
  store_rl_runs(observations, source);
  return judged;
}

}  // namespace stepcast
