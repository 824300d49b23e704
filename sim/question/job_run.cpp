#include "sim/question/job_run.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/interop/importers/logs/gpu_name.h"
#include "sim/predict/facts.h"
#include "sim/predict/result/expectation.h"
#include "sim/question/run_checks.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

RunScenario empty_run_of_job(const std::string& name, const MeasurementContext& context) {
  if (context.job == nullptr)
    throw Error(
        ErrorKind::kUsage,
        "--measured " + name +
            " does not say which job ran; name it with its scenario, as in --measured run.json+" +
            name,
        {"--measured"});
  return {.file = name,
          .scenario = context.job->subject_of(name).load(context.library),
          .is_of_job = true};
}

/// Returns whether `log` was written by another framework than that of `job`. This is no
/// contradiction, because a stack may stand for software that stepcast does not list.
bool is_of_other_framework(const TrainingLog& log, const Scenario& job) {
  const Framework framework = job.software.framework;
  if (framework == Framework::kAny || job.recorded) return false;
  if (log.format == LogFormat::kMegatron) return framework != Framework::kMegatron;
  if (log.format == LogFormat::kTorchtitan) return framework != Framework::kTorchtitan;
  return log.format == LogFormat::kTrainer &&
         (framework == Framework::kMegatron || framework == Framework::kTorchtitan);
}

/// Returns whether `log` states the job's global batch size, and agrees with it on the GPUs and the
/// model. Only settings such as the plan or the precision can then differ.
bool has_work_of_job(const TrainingLog& log, const Scenario& job) {
  using enum RunFact;
  TrainingLog work{.format = log.format};
  for (const RunFact fact : {kGpus, kGlobalBatch, kSeqLen, kLayers, kHiddenSize, kParameters})
    work.state(fact, log.stated(fact), 0);
  return work.stated(kGlobalBatch) > 0 && contradictions(work, job).empty();
}

RunScenario with_logged_times(RunScenario run, const TrainingLog& log,
                              const MeasurementContext& context) {
  add_measurement(run, measurement_of(log, run.scenario, context.readings), context.notes);
  if (log.format == LogFormat::kTrainer && !run.scenario.recorded &&
      !run.scenario.training.lengths && run.scenario.training.seq_len > 1)
    context.notes.warn("lengths_of_run",
                       run.file + ": compared with samples that all have " +
                           std::to_string(run.scenario.training.seq_len) +
                           " tokens; if they are shorter, add --mean-length or --lengths",
                       {{"file", run.file}});
  if (is_of_other_framework(log, run.scenario))
    context.notes.warn("log_of_other_framework",
                       run.file + ": seems to come from another framework than " +
                           run.scenario.stack.name + "; --stack names the software",
                       {{"file", run.file}});
  return run;
}

/// Returns whether `log`, which has the contradictions `problems` with `job`, still gets a verdict
/// as a run of that job. One difference, or any in its settings, may be the very cause that the
/// user looks for. More differences suggest the log of another job.
bool is_judged_as_job(const TrainingLog& log, const Scenario& job,
                      const std::vector<Problem>& problems, const MeasurementContext& context) {
  if (problems.empty()) return true;
  return context.shows_verdicts &&
         (has_work_of_job(log, job) || (problems.size() == 1 && !is_of_other_framework(log, job)));
}

/// Returns the contradictions of `log` with `job`, including another GPU.
std::vector<Problem> differences_from_job(const TrainingLog& log, const Scenario& job) {
  std::vector<Problem> problems = contradictions(log, job);
  if (const std::string gpu = other_gpu_text(log.gpu, job); !gpu.empty())
    problems.push_back({.file = log.file, .message = gpu});
  return problems;
}

/// Reads `log` as a run of the job, after its import has failed with `error`.
RunScenario run_without_description(const std::string& name, TrainingLog log, const Error& error,
                                    const MeasurementContext& context) {
  RunScenario run = empty_run_of_job(name, context);
  std::vector<Problem> problems = differences_from_job(log, run.scenario);
  if (!is_judged_as_job(log, run.scenario, problems, context)) {
    problems.back().message +=
        ". Correct the job, or name the log with its own scenario, as in --measured FILE+" + name;
    std::ranges::copy(error.problems(), std::back_inserter(problems));
    throw Error(error.kind(), std::move(problems));
  }
  for (const Problem& problem : problems)
    context.notes.warn(
        kLogContradictsJob,
        problem.text() +
            "; the verdict takes the job as you describe it, and the run corrects nothing",
        {{"file", name}});
  run.has_other_settings = !problems.empty();
  // measurement_of() gives no figures for a log that has another GPU or batch size.
  log.gpu.clear();
  if (run.has_other_settings) log.ramped_batch = 0;
  return with_logged_times(std::move(run), log, context);
}

/// Returns whether the import of `run` has guessed settings, or has assumed defaults that its
/// measurements refute.
bool has_doubtful_import(const RunScenario& run, const TrainingLog& log) {
  if (run.scenario.published.guessed) return true;
  if (log.megatron_arguments || (!log.torchtitan_config.empty() && !log.is_config_inferred))
    return false;
  const Report report = predict(run.scenario).report;
  return !implausibility(run, report, observation_of("", run.scenario, report)).empty();
}

/// Returns whether the job describes `run` better than its import does.
bool job_replaces_guesses(const RunScenario& run, const TrainingLog& log,
                          const MeasurementContext& context) {
  const std::optional<Scenario> job = context.job->scenario();
  if (!job || !contradictions(log, *job).empty()) return false;
  // The tolerance covers adapters and a padded vocabulary.
  constexpr double kTolerance = 0.05;
  const double parameters = step_facts(*job)->regime.parameters;
  return std::abs(step_facts(run.scenario)->regime.parameters / parameters - 1) < kTolerance &&
         has_doubtful_import(run, log);
}

}  // namespace

RunScenario read_run(const RunFiles& files, const Changes& profiles,
                     const MeasurementContext& context) {
  if (files.file.empty()) {
    RunScenario run = empty_run_of_job(files.typed, context);
    add_measurement(run, typed_measurement(files.typed, run.scenario, context.readings),
                    context.notes);
    return run;
  }
  RunLogs logs(context.on_work);
  if (!files.may_be_of_job || context.job == nullptr || context.needs_descriptions)
    return read_run_scenario(files, profiles, logs, context);
  const std::string& name = files.log.empty() ? files.file : files.log;
  std::optional<RunScenario> described;
  try {
    described = read_run_scenario(files, profiles, logs, context);
  } catch (const OtherGpuError&) {
    throw;
  } catch (const Error& error) {
    // A search that is given by flags has no job that could stand in.
    if (!context.shows_verdicts && !context.job->scenario()) throw;
    if (error.kind() == ErrorKind::kIo || error.kind() == ErrorKind::kInternal) throw;
    const TrainingLog& log = logs.read(name);
    if (!log.rl_sign.empty()) throw;
    return run_without_description(name, log, error, context);
  }
  if ((files.log.empty() || described->scenario.published.guessed) &&
      job_replaces_guesses(*described, logs.read(name), context)) {
    RunScenario run = with_logged_times(empty_run_of_job(name, context), logs.read(name), context);
    if (const std::string& logged = described->scenario.stack.name;
        logged != run.scenario.stack.name)
      context.notes.warn("stack_of_run",
                         name + ": its import would use the stack " + logged +
                             ", but the job has " + run.scenario.stack.name,
                         {{"file", name}});
    return run;
  }
  return std::move(*described);
}

}  // namespace stepcast
