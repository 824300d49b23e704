#include "sim/apps/interop/importers/logs/log_measurement.h"

#include <algorithm>
#include <cmath>
#include <filesystem>

#include "sim/apps/interop/importers/logs/gpu_name.h"
#include "sim/apps/interop/importers/logs/torchtitan_messages.h"
#include "sim/apps/interop/timings/step_reading.h"
#include "sim/apps/interop/timings/typed_figures.h"
#include "sim/apps/interop/timings/witnesses.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/words.h"
#include "sim/predict/facts.h"
#include "sim/predict/stage_memory.h"
#include "sim/scenario/measured_json.h"

namespace stepcast {
namespace {

Seconds rounded_time(double seconds) {
  return Seconds(number_of<double>(number_text(seconds, 7)).value_or(0));
}

TimedJob timed_job(const Scenario& scenario) {
  const WorkloadFacts facts = workload_facts(scenario);
  const Device& device = scenario.topology.device;
  const auto gpus = static_cast<double>(std::max<std::int64_t>(scenario.num_gpus, 1));
  TimedJob job{
      .gpus = gpus,
      .nodes = std::ceil(gpus / static_cast<double>(scenario.topology.node.gpus)),
      .tokens = facts.counts_tokens() ? facts.tokens : 0,
      .samples = facts.samples > 0 ? facts.samples : static_cast<double>(facts.global_batch_size),
      .flops = facts.causal_flops.value(),
      .peak_flops = gpus * device.peak(facts.precision).value(),
      .memory_bytes = static_cast<double>(memory_of_rank(scenario, 0).value()),
      .may_accumulate = scenario.recorded != nullptr};
  // An fp32 job may use TF32 tensor cores.
  const double fastest = std::max(job.peak_flops, gpus * device.peak_tf32.value());
  if (fastest > 0 && scenario.further_devices.empty()) job.least_seconds = job.flops / fastest;
  // A pipeline's schedule runs all microbatches in one call, so no loop counts them.
  if (const Plan& plan = scenario.plan;
      !scenario.recorded && plan.pp == 1 && plan.dp * plan.micro_batch_size > 0)
    job.microbatches = std::max(1.0, static_cast<double>(facts.global_batch_size) /
                                         static_cast<double>(plan.dp * plan.micro_batch_size));
  return job;
}

std::vector<StatedReading> stated_readings(std::span<const std::string> readings) {
  std::vector<StatedReading> stated;
  for (const std::string& text : readings) stated.push_back(stated_reading(text));
  return stated;
}

/// Reads the step times with what is known about the log's framework.
StepReading logged_steps(const TrainingLog& log, const TimedJob& job,
                         std::vector<StatedReading> stated) {
  if (!log.times) return {};
  const bool is_megatron = log.format == LogFormat::kMegatron,
             is_titan = log.format == LogFormat::kTorchtitan;
  if (is_titan && job.tokens > 0 && std::ranges::none_of(stated, [&](const StatedReading& reading) {
        return log.times->has_field(reading.field);
      }))
    for (const char* reading : {"tps=tokens/s/GPU", "wps=tokens/s/GPU"})
      stated.push_back(stated_reading(reading));
  return read_steps(*log.times, log.file, job,
                    {.has_step_timer = is_megatron || (is_titan && job.tokens > 0),
                     .repeats_first_step = is_megatron,
                     .has_step_bar = log.format == LogFormat::kTrainer,
                     .total_steps = log.announced_steps > 0 ? log.announced_steps : log.total_steps,
                     .has_run_mean = log.whole_run_seconds_per_step > 0},
                    stated);
}

/// Returns the factor on a step time if the FLOPs that gave it count the full attention matrix.
double full_attention_factor(const Scenario& scenario) {
  const WorkloadFacts facts = workload_facts(scenario);
  return facts.model_flops / facts.causal_flops;
}

/// Computes the second reading that each warning of `first` stands for (witnesses.h).
std::vector<OtherReading> other_readings(const StepReading& first, const TrainingLog& log,
                                         const Scenario& scenario, const TimedJob& job,
                                         const std::vector<StatedReading>& stated) {
  std::vector<OtherReading> all;
  if (!first.statistics) return all;
  for (const Note& warning : first.warnings) {
    OtherReading other{.doubt = warning.text,
                       .first_option = field_value(warning.fields, kFirstReading),
                       .option = field_value(warning.fields, kOtherReading)};
    if (other.first_option.empty()) other.first_option = first.option;
    const double factor =
        warning.code == "flop_convention"
            ? full_attention_factor(scenario)
            : number_of<double>(field_value(warning.fields, kOtherFactor)).value_or(0);
    if (!other.option.empty()) {
      std::vector<StatedReading> changed = stated;
      changed.push_back(stated_reading(other.option));
      try {
        StepReading second = logged_steps(log, job, changed);
        other.step_time = Seconds(second.statistics.value_or(StepStatistics{}).median);
        other.intervals = std::move(second.times.intervals);
      } catch (const Error&) {
        // The option leaves several units open, so it gives no reading to compare.
        continue;
      }
    } else if (factor > 0 && !other.first_option.empty()) {
      other.step_time = Seconds(factor * first.statistics->median);
      other.intervals = first.times.intervals;
      for (StepInterval& interval : other.intervals)
        interval.step_time = interval.step_time * factor;
    }
    if (other.step_time.value() > job.least_seconds) all.push_back(std::move(other));
  }
  return all;
}

/// Compares the last epoch of a log with its total. Epochs may be numbered from 0 or from 1.
void check_last_epoch(const LoggedTimes& log, RunTimes& times) {
  if (log.total_epochs == 0 || times.shows_end) return;
  if (log.last_epoch < log.total_epochs - (log.first_epoch == 1 ? 0 : 1))
    times.early_end = "stops in epoch " + with_thousands(log.last_epoch) + " of " +
                      with_thousands(log.total_epochs);
  times.shows_end = times.early_end.empty();
}

void measure_time(const TrainingLog& log, const Scenario& scenario, StepReading reading,
                  LogMeasurement& result) {
  Published& figures = result.figures;
  const std::int64_t reached = log.ramped_batch;
  const bool ramps_up =
      reached != 0 && !scenario.recorded && reached != scenario.training.global_batch_size;
  if (const auto& steps = reading.statistics; steps && !ramps_up) {
    result.times = std::move(reading.times);
    figures.step_time = rounded_time(steps->median);
    figures.step_time_p10 = rounded_time(steps->p10);
    figures.step_time_p90 = rounded_time(steps->p90);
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
    std::ranges::move(reading.warnings, std::back_inserter(result.notes));
  } else if (log.whole_run_seconds_per_step > 0) {
    result.times.reading = "\"train_runtime\" as the time of all steps";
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
  } else if (log.times &&
             (log.format == LogFormat::kUnknown || log.format == LogFormat::kProgressBar)) {
    result.notes.push_back(source_note(
        "no_iterations", "no step time: " + log.file + " " + missing_times_text(*log.times),
        {{"file", log.file}}));
  } else if (!log.has_steps) {
    result.notes.push_back(source_note(
        "no_iterations", "no step time: the last run in " + log.file + " logs no iteration",
        {{"file", log.file}}));
  } else {
    result.notes.push_back(source_note(
        "only_warm_up",
        "no step time: " + log.file + " ends during " +
            (ramps_up ? "the ramp-up, at a global batch size of " + std::to_string(reached)
                      : "the warm-up"),
        {{"file", log.file}}));
  }
}

/// Takes the largest peak of the kind that a prediction is best compared with.
void measure_peaks(std::span<const PeakReading> peaks, const TimedJob& job,
                   LogMeasurement& result) {
  Published& figures = result.figures;
  for (const MemoryKind kind : {MemoryKind::kAllocated, MemoryKind::kReserved, MemoryKind::kDevice,
                                MemoryKind::kUnstated}) {
    const std::string name(
        kind == MemoryKind::kUnstated ? "" : kMemoryKindNames[static_cast<std::size_t>(kind)]);
    PeakReading largest;
    for (const PeakReading& peak : peaks)
      if (peak.kind == name && peak.bytes > largest.bytes) largest = peak;
    const Bytes size(std::llround(largest.bytes));
    const bool has_peak = figures.peak_memory > Bytes(0);
    if (size == Bytes(0) ||
        (has_peak && (kind != MemoryKind::kReserved || size < figures.peak_memory)))
      continue;
    if (largest.may_be_percentage)
      result.notes.push_back(warning_note("assumed_memory_unit",
                                          "no known unit follows the value of " + largest.field +
                                              ", so it is taken as " + to_text(size) +
                                              "; if that is wrong, give `predict --measured` the "
                                              "step time and the peak instead of the log"));
    if (has_peak) {
      figures.reserved_memory = size;
      continue;
    }
    if (largest.may_be_percentage)
      result.times.other_readings.push_back(
          {.doubt = largest.field + " may be a percentage",
           .first_option = "GiB",
           .peak_memory = Bytes(std::llround(largest.bytes / (1 << 30) / 100 * job.memory_bytes))});
    figures.peak_memory = size;
    figures.memory_kind = kind;
    result.notes.push_back(source_note("measured_peak_memory",
                                       "the peak memory is " + to_text(size) +
                                           (name.empty() ? "" : " " + name) + ", by " +
                                           largest.field,
                                       {{"peak_memory", to_text(size)}}));
  }
}

void warn_of_unread(const TrainingLog& log, std::span<const StatedReading> stated,
                    std::vector<Note>& notes) {
  if (!log.times->unread.empty())
    notes.push_back(omission_note("unread_part_of_log", log.times->unread, {{"file", log.file}}));
  for (const StatedReading& reading : stated)
    if (!reading.field.empty() && !log.times->has_field(reading.field))
      notes.push_back(warning_note(
          "unused_reading",
          "--measured-as " + reading.text + " is no unit, and names no field of " + log.file,
          {{"file", log.file}}));
}

/// States how a typed FLOP/s or MFU was converted, as a warning if the other convention matters.
void note_flop_convention(const Scenario& scenario, LogMeasurement& result) {
  const double factor = full_attention_factor(scenario);
  const std::string text =
      "the FLOPs are the model's, without recomputation or masked attention scores, and MFU refers "
      "to the dense " +
      workload_facts(scenario).precision_name + " peak";
  if (factor < 1.03) return result.notes.push_back(source_note("flop_convention", text));
  const Seconds other = result.figures.step_time * factor;
  result.notes.push_back(warning_note(
      "flop_convention",
      text + "; if your figure counts the full attention matrix, a step takes " + to_text(other)));
  result.times.other_readings.push_back({.doubt = result.notes.back().text, .step_time = other});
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
  if (!scenario.recorded && scenario.plan.pp > 1) {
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

/// A run that had much less memory than the scenario's GPU shows nothing about the job's need.
void add_memory_failure(const TrainingLog& log, const Scenario& scenario, const TimedJob& job,
                        LogMeasurement& result) {
  using enum StatedCause::Kind;
  std::vector<StatedCause>& causes = result.times.stated_causes;
  const auto& failed = result.times.failed_allocation = log.times->failed_allocation;
  const bool lacked_gpu = failed && scenario.further_devices.empty() &&
                          failed->available < kTightFrom * job.memory_bytes;
  if (scenario.traits.expandable_segments)
    std::erase_if(causes, [](const StatedCause& cause) {
      return cause.is_failure() && cause.code == "memory_pressure";
    });
  if (lacked_gpu)
    causes.insert(
        causes.begin(),
        {kFailureInStep, "shared_gpu", "-",
         "the GPU is shared or smaller, and left the run at most " +
             to_text(Bytes(std::llround(failed->available))),
         "End the other process, give each rank its own GPU, or name the topology of the run.",
         "Tried to allocate", failed->line, log.file});
  mark_out_of_memory(result.figures, !lacked_gpu && std::ranges::count(causes, kFailureOutsideStep,
                                                                       &StatedCause::kind) == 0);
}

}  // namespace

LogMeasurement measurement_of(const TrainingLog& log, const Scenario& scenario,
                              std::span<const std::string> readings) {
  const std::vector<StatedReading> stated = stated_readings(readings);
  if (const std::string other = other_gpu_text(log.gpu, scenario); !other.empty())
    return {
        .notes = {source_note("run_of_other_gpu",
                              "nothing: " + log.file + " " + other +
                                  "; name the topology that it ran on (stepcast list topologies)",
                              {{"file", log.file}})}};
  LogMeasurement result;
  result.figures.is_own = true;
  result.figures.source = std::filesystem::path(log.file).filename().string();
  const TimedJob job = timed_job(scenario);
  StepReading steps = logged_steps(log, job, stated);
  steps.times.other_readings = other_readings(steps, log, scenario, job, stated);
  measure_time(log, scenario, std::move(steps), result);
  if (log.tracks_cpu_memory && result.figures.step_time > Seconds(0))
    result.notes.push_back(warning_note(
        "slow_memory_tracker",
        "the step time may not be representative: with skip_memory_metrics=False, Transformers' "
        "memory tracker spins in a Python thread, which can make a CPU-bound step 2 to 10 times "
        "slower"));
  if (const auto mode = log.torchtitan_settings.find(kTitanRecomputeKey);
      mode != log.torchtitan_settings.end() && mode->second == "selective" &&
      scenario.plan.recompute == Recompute::kFull && result.figures.step_time > Seconds(0))
    result.notes.push_back(
        warning_note("selective_recompute",
                     "the log has selective activation checkpointing, which is the scenario's full "
                     "recomputation only with selective_ac_option = 1"));
  measure_memory(log, scenario, result);
  if (log.times) {
    // A size in a log without steps is of the start-up. The readers of Megatron-LM and torchtitan
    // know which of their sizes are intact.
    if (result.figures.peak_memory == Bytes(0) && result.figures.step_time > Seconds(0) &&
        log.format != LogFormat::kMegatron && log.format != LogFormat::kTorchtitan)
      measure_peaks(read_peaks(*log.times, job, stated), job, result);
    warn_of_unread(log, stated, result.notes);
    result.times.is_logged = true;
    result.times.is_partial = std::ranges::any_of(stated, &StatedReading::is_partial);
    check_last_epoch(*log.times, result.times);
    add_logged_failure(log, readings, result.times, result.notes);
    result.times.stated_causes = log.times->stated_causes;
    if (std::ranges::contains(result.notes, kLogEndsOutOfMemory, &Note::code) ||
        std::ranges::contains(result.times.stated_causes, "host_memory", &StatedCause::code))
      add_memory_failure(log, scenario, job, result);
  }
  if (result.figures.step_time == Seconds(0) && result.figures.peak_memory == Bytes(0) &&
      !result.figures.out_of_memory)
    result.figures = {};
  return result;
}

void add_logged_failure(const TrainingLog& log, std::span<const std::string> readings,
                        RunTimes& times, std::vector<Note>& notes) {
  const std::optional<Note> warning = log.times->warning(stated_readings(readings));
  if (!warning) return;
  notes.push_back(*warning);
  if (warning->code != kRecoveredValue) times.failure = warning->text;
  times.is_failure_in_doubt = warning->code == kLossMissing;
}

bool is_typed_measurement(std::string_view text) { return looks_like_figures(text); }

LogMeasurement typed_measurement(const std::string& text, const Scenario& scenario,
                                 std::span<const std::string> readings) {
  const TimedJob job = timed_job(scenario);
  const TypedFigures typed = typed_figures(text, job, stated_readings(readings));
  LogMeasurement result;
  result.figures.is_own = true;
  result.figures.source = text;
  result.figures.out_of_memory = typed.out_of_memory;
  if (const auto& speed = typed.speed) {
    const Seconds time = result.figures.step_time = rounded_time(speed->seconds);
    result.times.reading = '"' + speed->field + "\" as " + unit_in_words(speed->unit);
    if (!speed->unit.times_steps())
      result.times.throughput = speed->unit.counts_samples() ? RunTimes::Throughput::kSamples
                                                             : RunTimes::Throughput::kTokens;
    result.notes.push_back(source_note("measured_step_time", "a step takes " + to_text(time),
                                       {{"step_time", to_text(time)}}));
    if (speed->unit.measure >= MeasuredUnit::Measure::kFlopRate)
      note_flop_convention(scenario, result);
  }
  measure_peaks(typed.peaks, job, result);
  return result;
}

}  // namespace stepcast
