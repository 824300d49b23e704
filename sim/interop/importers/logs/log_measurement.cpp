#include "sim/interop/importers/logs/log_measurement.h"

#include <cmath>
#include <filesystem>

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"
#include "sim/interop/importers/logs/gpu_name.h"
#include "sim/interop/importers/logs/rl_signs.h"
#include "sim/interop/importers/logs/torchtitan_messages.h"
#include "sim/interop/importers/megatron/megatron_flags.h"
#include "sim/interop/importers/torchtitan/torchtitan.h"
#include "sim/interop/importers/torchtitan/torchtitan_flavors.h"
#include "sim/plan/adapted_model.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/scenario/measured_json.h"

namespace stepcast {
namespace {

struct FactRow {
  RunFact fact;
  const char* name;
  std::int64_t (*of)(const Scenario& scenario);
  double tolerance = 0;  ///< allowed relative difference
};

// clang-format off
constexpr FactRow kFactRows[] = {
    {RunFact::kGpus, "number of GPUs", [](const Scenario& s) { return s.num_gpus; }},
    {RunFact::kDataParallel, "data-parallel size", [](const Scenario& s) { return s.plan.dp; }},
    {RunFact::kTensorParallel, "tensor-parallel size", [](const Scenario& s) { return s.plan.tp; }},
    {RunFact::kPipelineParallel, "pipeline-parallel size", [](const Scenario& s) { return s.plan.pp; }},
    {RunFact::kPipelineStages, "number of pipeline stages", [](const Scenario& s) { return s.plan.pp * s.plan.virtual_stages; }},
    {RunFact::kContextParallel, "context-parallel size", [](const Scenario& s) { return s.plan.cp; }},
    {RunFact::kGlobalBatch, "global batch size", [](const Scenario& s) { return s.training.global_batch_size; }},
    {RunFact::kMicroBatch, "micro-batch size", [](const Scenario& s) { return s.plan.micro_batch_size; }},
    {RunFact::kSeqLen, "sequence length", [](const Scenario& s) { return s.training.seq_len; }},
    {RunFact::kLayers, "number of layers", [](const Scenario& s) { return s.model.num_layers; }},
    {RunFact::kHiddenSize, "hidden size", [](const Scenario& s) { return s.model.hidden_size; }},
    // Allow a 30 % difference in the parameter count. Some framework versions count tied embeddings
    // twice, which adds up to 30 % for a small model.
    {RunFact::kParameters, "number of parameters", [](const Scenario& s) { return count_parameters(s.model).total; }, 0.3},
};
// clang-format on

double tokens_per_gpu_of(const Scenario& scenario) {
  return static_cast<double>(scenario.training.global_batch_size) *
         static_cast<double>(scenario.training.seq_len) / static_cast<double>(scenario.num_gpus);
}

/// Returns whether the scenario's framework could have written a log in `format`.
bool can_write(const Scenario& scenario, LogFormat format) {
  const Framework framework = scenario.software.framework;
  if (format == LogFormat::kUnknown) return false;
  if (framework == Framework::kTorchtitan) return format == LogFormat::kTorchtitan;
  if (framework == Framework::kMegatron) return format == LogFormat::kMegatron;
  return format != LogFormat::kTorchtitan;
}

/// Returns descriptions of the precision, recomputation, virtual stages and expert parallelism.
/// Like the numbers in kFactRows, these settings must agree between a log and its scenario.
std::vector<std::string> main_settings(const Plan& plan, const Training& training) {
  return {"precision " + std::string(name_of(training.precision)),
          std::string(plan.recompute == Recompute::kFull ? "" : "no ") + "full recomputation",
          counted(plan.virtual_stages, "virtual stage"),
          "expert-parallel size " + std::to_string(plan.experts.ranks)};
}

Problem log_mismatch(const TrainingLog& log, std::int64_t line, const std::string& logged,
                     const std::string& configured) {
  return {.file = log.file,
          .line = static_cast<int>(line),
          .message = logged + " in the log, but " + configured + " in the configuration"};
}

void compare_logged_facts(const TrainingLog& log, const Scenario& scenario,
                          std::vector<Problem>& problems) {
  for (const FactRow& row : kFactRows) {
    const std::int64_t logged = log.stated(row.fact), configured = row.of(scenario);
    if (logged == 0 || std::abs(static_cast<double>(logged - configured)) <=
                           row.tolerance * static_cast<double>(configured))
      continue;
    if (row.fact == RunFact::kParameters && has_titan_parameters(scenario.model, logged)) continue;
    problems.push_back(
        log_mismatch(log, log.facts.at(row.fact).line,
                     "the " + std::string(row.name) + " is " + std::to_string(logged),
                     std::to_string(configured)));
  }
}

void compare_logged_settings(const TrainingLog& log, const Scenario& scenario,
                             std::vector<Problem>& problems) {
  if (!log.megatron_arguments) return;
  FrameworkRun run;
  try {
    run = read_megatron_arguments(*log.megatron_arguments, log.file,
                                  {{"vocab-size", std::to_string(scenario.model.vocab_size)}});
  } catch (const Error&) {
    // Skip the comparison if the logged arguments cannot be imported. That may be the very reason
    // why the user imports the launch script instead of the log.
    return;
  }
  const std::vector<std::string> logged = main_settings(run.plan, run.training);
  const std::vector<std::string> configured = main_settings(scenario.plan, scenario.training);
  for (std::size_t i = 0; i < logged.size(); ++i)
    if (logged[i] != configured[i])
      problems.push_back(log_mismatch(log, log.megatron_arguments->first_line,
                                      "the run has " + logged[i], configured[i]));
}

/// Compares the scenario with the pipeline schedule, activation checkpointing mode and FP8 setting
/// in torchtitan's log messages. These messages are the only evidence of command-line overrides of
/// the config file.
void compare_titan_messages(const TrainingLog& log, const Scenario& scenario,
                            std::vector<Problem>& problems) {
  const auto logged = [&](const char* key) {
    return log.torchtitan_settings.contains(key) ? log.torchtitan_settings.at(key) : "";
  };
  const Plan& plan = scenario.plan;
  std::string schedule = lower_case(logged(kTitanScheduleKey));
  std::erase(schedule, '_');
  const std::string_view titan_name = schedule_properties(plan.schedule).frameworks.torchtitan;
  const std::string configured(titan_name.empty() ? plan.schedule : titan_name);
  if (!schedule.empty() && plan.pp > 1 && schedule != lower_case(configured))
    problems.push_back(
        log_mismatch(log, 0, "the pipeline schedule is " + logged(kTitanScheduleKey), configured));
  const std::string mode = logged(kTitanRecomputeKey);
  if ((mode == "full" && plan.recompute != Recompute::kFull) ||
      (mode == "selective" && plan.recompute == Recompute::kNone))
    problems.push_back(log_mismatch(log, 0, "activation checkpointing is " + mode,
                                    plan.recompute == Recompute::kNone ? "off" : "selective"));
  if (!logged(kTitanFloat8Key).empty() && scenario.training.precision != Dtype::kFp8)
    problems.push_back(log_mismatch(log, 0, "the precision is fp8",
                                    std::string(name_of(scenario.training.precision))));
}

/// Compares the logged and expected numbers of trainable parameters, which reveals a different
/// model or a mismatch in the use of adapters.
void compare_trained_parameters(const TrainingLog& log, const Scenario& scenario,
                                std::vector<Problem>& problems) {
  if (log.trainable_parameters == 0) return;
  const auto logged = static_cast<double>(log.trainable_parameters);
  const auto trained = static_cast<double>(trainable_parameters(scenario.model, scenario.training));
  // Accept a logged count as small as one rank's shard, because under FSDP the Trainer may count
  // only the local parameters.
  const double shards = scenario.plan.zero_stage == 3 ? static_cast<double>(scenario.num_gpus) : 1;
  if (logged <= 1.5 * trained && logged * shards >= trained / 1.5) return;
  problems.push_back(log_mismatch(
      log, 0, "the run trains " + with_thousands(logged) + " parameters", with_thousands(trained)));
  if (!scenario.training.adapters && logged < trained / 10)
    problems.back().message += ", so it seems to use LoRA (for TRL: --set use_peft=true)";
}

/// Checks that the log and the scenario agree on the tokens per GPU and step, which are needed to
/// convert torchtitan's throughput into a step time. The log's value is estimated from its
/// throughput and timestamps. The check is skipped if the log states the GPU count, sequence length
/// and batch size, which are compared directly.
void compare_tokens_per_gpu(const TrainingLog& log, const Scenario& scenario,
                            std::vector<Problem>& problems) {
  if (log.stated(RunFact::kGpus) > 0 && log.stated(RunFact::kSeqLen) > 0 &&
      log.stated(RunFact::kGlobalBatch) > 0)
    return;
  const auto tokens = log.tokens_per_gpu.statistics(0);
  const double configured = tokens_per_gpu_of(scenario);
  if (tokens && !tokens->has_pauses && std::abs(tokens->median / configured - 1) > 0.1)
    problems.push_back(log_mismatch(log, 0,
                                    "a step has about " + with_thousands(tokens->median) +
                                        " tokens per GPU by the throughput and time stamps",
                                    with_thousands(configured)));
}

Seconds rounded_time(double seconds) {
  return Seconds(number_of<double>(number_text(seconds, 7)).value_or(0));
}

void measure_time(const TrainingLog& log, const Scenario& scenario, LogMeasurement& result) {
  Published& figures = result.figures;
  const std::int64_t batch = scenario.training.global_batch_size;
  if (const auto steps = log.steps.statistics(batch, log.unusable_reports)) {
    const double scale = log.format == LogFormat::kTorchtitan ? tokens_per_gpu_of(scenario) : 1;
    figures.step_time = rounded_time(scale * steps->median);
    figures.step_time_p10 = rounded_time(scale * steps->p10);
    figures.step_time_p90 = rounded_time(scale * steps->p90);
    figures.steps = steps->steps;
    if (steps->has_pauses) add_source_remark(figures, "with pauses or skipped updates");
    result.notes.push_back(source_note(
        "measured_step_time",
        "a step takes " + to_text(figures.step_time) + ", the median of " +
            counted(figures.steps, "step") + " after the warm-up" +
            (steps->has_pauses ? "; every interval has an evaluation, a checkpoint "
                                 "or a skipped update"
                               : ""),
        {{"step_time", to_text(figures.step_time)}, {"steps", std::to_string(figures.steps)}}));
  } else if (log.whole_run_seconds_per_step > 0) {
    figures.step_time = rounded_time(log.whole_run_seconds_per_step);
    add_source_remark(figures, "mean of the whole run");
    result.notes.push_back(
        source_note("step_time_of_whole_run",
                    "a step takes " + to_text(figures.step_time) +
                        " by train_runtime, which includes the warm-up, checkpoints and any "
                        "evaluation that is not timed; the progress bar on "
                        "standard error has single steps",
                    {{"step_time", to_text(figures.step_time)}}));
    if (log.resumed_at > 0)
      result.notes.push_back(source_note(
          "resumed_run",
          "the run was resumed at about step " + std::to_string(log.resumed_at) +
              ", since its train_loss sums only the later losses; only those steps count",
          {{"step", std::to_string(log.resumed_at)}}));
  } else if (log.steps.empty()) {
    result.notes.push_back(source_note(
        "no_iterations", "no step time: the last run in " + log.file + " logs no iteration",
        {{"file", log.file}}));
  } else {
    const std::int64_t reached = log.steps.last().batch;
    result.notes.push_back(
        source_note("only_warm_up",
                    "no step time: " + log.file + " ends during " +
                        (reached != 0 && reached != batch
                             ? "the ramp-up, at a global batch size of " + std::to_string(reached)
                             : "the warm-up"),
                    {{"file", log.file}}));
  }
}

void measure_memory(const TrainingLog& log, const Scenario& scenario, LogMeasurement& result) {
  const LoggedMemory& memory = log.memory;
  Published& figures = result.figures;
  const bool has_allocated = memory.allocated > Bytes(0);
  if (!has_allocated && memory.reserved == Bytes(0)) return;
  figures.peak_memory = has_allocated ? memory.allocated : memory.reserved;
  figures.memory_kind = has_allocated ? MemoryKind::kAllocated : MemoryKind::kReserved;
  if (has_allocated) figures.reserved_memory = memory.reserved;
  std::string note = "the peak memory is " + to_text(figures.peak_memory) +
                     (has_allocated ? " allocated" : " reserved");
  // Record which rank logged the memory only if pp > 1, because the memory use then differs between
  // pipeline stages.
  if (scenario.plan.pp > 1) {
    const bool is_global =
        !memory.is_rank_local || scenario.num_gpus <= scenario.topology.node.gpus;
    if (is_global && memory.rank < scenario.num_gpus) figures.memory_rank = memory.rank;
    note += figures.memory_rank >= 0 ? " on rank " + std::to_string(memory.rank)
                                     : "; it is taken for that of the most loaded stage";
  }
  if (memory.is_of_first_step) {
    mark_memory_as_partial(figures, PartialMemory::kFirstStep);
    note += "; later steps need more, because the first one runs without the optimizer's state";
  }
  result.notes.push_back(
      source_note("measured_peak_memory", note, {{"peak_memory", to_text(figures.peak_memory)}}));
}

}  // namespace

std::vector<Problem> contradictions(const TrainingLog& log, const Scenario& scenario) {
  if (!log.rl_sign.empty()) return {{.file = log.file, .message = rl_run_message(log.rl_sign)}};
  std::vector<Problem> problems;
  if (can_write(scenario, log.format)) {
    for (const auto compare :
         {compare_logged_facts, compare_logged_settings, compare_titan_messages,
          compare_trained_parameters, compare_tokens_per_gpu})
      compare(log, scenario, problems);
  } else if (log.format != LogFormat::kUnknown && log.format != LogFormat::kProgressBar) {
    problems.push_back(
        {.file = log.file,
         .message = "is the log of another framework than " + scenario.software.name});
  }
  return problems;
}

LogMeasurement measurement_of(const TrainingLog& log, const Scenario& scenario) {
  if (!can_write(scenario, log.format))
    return {.notes = {
                source_note("no_iterations",
                            "nothing: " + log.file +
                                " has no iteration lines of Megatron-LM, torchtitan or the Trainer",
                            {{"file", log.file}})}};
  if (const std::string other = other_gpu_text(log.gpu, scenario); !other.empty())
    return {
        .notes = {source_note("run_of_other_gpu",
                              "nothing: " + log.file + " " + other +
                                  "; name the topology that it ran on (stepcast list topologies)",
                              {{"file", log.file}})}};
  LogMeasurement result;
  result.figures.is_own = true;
  result.figures.source = std::filesystem::path(log.file).filename().string();
  measure_time(log, scenario, result);
  if (log.tracks_cpu_memory && result.figures.step_time > Seconds(0))
    result.notes.push_back(warning_note(
        "slow_memory_tracker",
        "the step time may not be representative: with skip_memory_metrics=False, Transformers' "
        "memory tracker spins in a Python thread, which can make a CPU-bound step 2 to 10 times "
        "slower"));
  measure_memory(log, scenario, result);
  if (result.figures.step_time == Seconds(0) && result.figures.peak_memory == Bytes(0))
    result.figures = {};
  return result;
}

}  // namespace stepcast
