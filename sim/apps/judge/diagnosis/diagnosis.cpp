#include "sim/apps/judge/diagnosis/diagnosis.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/judge/diagnosis/what_if.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

std::vector<Cause> find_causes(const TracedRun& run, Hardware* hardware, Seconds step_time) {
  const RankExcess excess = find_slow_ranks(run);
  const std::vector<Micros> expected = expected_transfers(run, hardware);
  std::vector<Cause> causes = {excess.cause,
                               slow_collectives(run, expected, hardware),
                               data_loading(run),
                               launch_bound(run),
                               host_stalls(run, excess),
                               host_synchronization(run),
                               unexplained_gaps(run),
                               untraced_ranks(run),
                               unjudged_communication(run, expected, hardware)};
  if (hardware != nullptr && hardware->has_device_of(run.traces.front()))
    causes.push_back(slow_gemms(run, *hardware));
  std::erase_if(causes,
                [&](const Cause& cause) { return cause.cost <= step_time * kLeastCauseShare; });
  // Sort by decreasing cost. A cost that is only an upper bound is halved for sorting, because the
  // true cost is somewhere between zero and that bound.
  std::ranges::stable_sort(causes, std::greater(), [](const Cause& cause) {
    return cause.is_upper_bound ? cause.cost / 2.0 : cause.cost;
  });
  return causes;
}

void add_prediction(const RankTimeline& trace, const DiagnoseOptions& options,
                    Diagnosis& diagnosis) {
  const Prediction& prediction = *options.prediction;
  const std::int64_t ranks = std::ssize(prediction.job.ranks), rank = diagnosis.measured.rank;
  if (rank >= ranks)
    throw Error(ErrorKind::kUsage, "the trace is of rank " + std::to_string(rank) +
                                       ", but the scenario has only " + counted(ranks, "rank") +
                                       "; give the scenario of the traced run");
  if (diagnosis.world_size > 0 && diagnosis.world_size != ranks)
    diagnosis.warnings.push_back(warning_note(
        "other_rank_count",
        "the traced run has " + counted(diagnosis.world_size, "rank") + ", but the scenario has " +
            std::to_string(ranks) + ", so the prediction is of another run",
        {{"traced_ranks", std::to_string(diagnosis.world_size)},
         {"ranks", std::to_string(ranks)}}));
  if (diagnosis.world_size == 0 && trace.collectives.empty() && ranks > 1)
    diagnosis.warnings.push_back(
        warning_note("single_process",
                     "the trace has neither a world size nor a collective, but the scenario has " +
                         counted(ranks, "rank") + "; give the scenario of the traced run"));
  for (const Note& note : prediction.report.facts->coded_warnings)
    diagnosis.warnings.push_back(note);
  diagnosis.predicted = predicted_split(prediction, rank);
  const auto is_of_other_step = [](const Note& warning) {
    return is_listed(warning.code, "other_rank_count single_process steps_without_optimizer");
  };
  Published measured;
  if (std::ranges::none_of(diagnosis.warnings, is_of_other_step) &&
      !(options.hardware != nullptr && options.hardware->contradicts(trace)))
    measured.step_time = diagnosis.measured.step_time;
  diagnosis.verdict = verdict_of(measured, prediction.report);
}

void warn_of_hardware(const RankTimeline& trace, const Hardware& hardware, Diagnosis& diagnosis) {
  const auto is_gemm = [](const OperatorSamples& timed) {
    return info(timed.kernel.kind).family == KernelFamily::kGemm;
  };
  if (!hardware.has_device_of(trace))
    diagnosis.warnings.push_back(
        warning_note("other_device",
                     "the trace is of " + (diagnosis.device.empty() ? "a GPU" : diagnosis.device) +
                         ", which is not the only device of " + hardware.name() + " (" +
                         hardware.device().name + "), so GEMMs are not judged",
                     {{"device", diagnosis.device}}));
  else if (std::ranges::none_of(trace.kernels, is_gemm))
    diagnosis.warnings.push_back(warning_note(
        "no_gemm_shapes",
        "GEMMs are not judged, because the trace has no aten::mm with shapes; profile with "
        "record_shapes=True"));
  if (hardware.has_device_of(trace) && hardware.contradicts(trace))
    diagnosis.warnings.push_back(
        warning_note("other_form_factor",
                     "the trace is of " + diagnosis.device + ", but is compared with " +
                         hardware.device().name + "; give the cluster of the traced run",
                     {{"device", diagnosis.device}}));
  const bool has_unnamed_groups = std::ranges::any_of(trace.collectives, [](const auto& what) {
    return what.group.empty() && !what.ranks.empty();
  });
  if (has_unnamed_groups && trace.process.groups.empty())
    diagnosis.warnings.push_back(warning_note(
        "no_process_groups",
        "the trace names no process groups, so every collective is taken to be among all ranks"));
}

}  // namespace

StepSplit measured_split(const TracedRun& run, const RankTimeline& trace) {
  const TimeSplit& split = trace.split;
  const Micros step_time = (trace.steps_end - trace.begin) / run.all_steps(trace);
  // Kernels before the first annotated step or after the last one belong to other steps, so
  // dividing by the number of steps would overcount. Instead, compute each category's fraction of
  // the whole traced interval, and multiply it by the step time.
  const Micros whole = std::max(split.end, trace.steps_end) - std::min(split.begin, trace.begin);
  const auto per_step = [&](Micros time) {
    return from_micros(whole > 0 ? time / whole * step_time : 0);
  };
  StepSplit result{.rank = trace.process.rank,
                   .step_time = from_micros(step_time),
                   .compute = per_step(split.compute),
                   .exposed_communication = per_step(split.exposed_communication),
                   .idle = per_step(split.idle),
                   .outside_kernels = per_step(whole - (split.end - split.begin)),
                   .copying = per_step(split.copying)};
  std::ranges::transform(split.by_class, result.by_class.begin(), per_step);
  return result;
}

StepSplit predicted_split(const Prediction& prediction, std::int64_t rank) {
  const Simulation& simulation = prediction.simulation;
  const RankReport& own =
      simulation.ranks[simulation.class_of_rank[static_cast<std::size_t>(rank)]];
  StepSplit split{.rank = rank, .step_time = prediction.report.step_time};
  // If the steps of a job differ, the simulation describes the slowest step but the report has the
  // mean step time. Scale the simulated times down to that mean.
  const double scale = std::min(split.step_time / simulation.step_time, 1.0);
  for (std::size_t kind = 0; kind < own.compute_by_kind.size(); ++kind) {
    const KernelClass kernel_class = class_named(all_kernel_rows()[kind].report_class);
    split.by_class[static_cast<std::size_t>(kernel_class)] += own.compute_by_kind[kind] * scale;
    split.compute += own.compute_by_kind[kind] * scale;
  }
  for (const ChannelWait& wait : own.time.waits) split.exposed_communication += wait.time * scale;
  if (simulation.class_of_rank.size() > 1) split.exposed_communication += own.time.tail * scale;
  split.idle = std::max(split.step_time - split.compute - split.exposed_communication, Seconds(0));
  return split;
}

std::vector<SplitPart> compare_parts(const StepSplit& measured, const StepSplit& predicted) {
  std::vector<SplitPart> parts = {
      {"exposed communication", measured.exposed_communication, predicted.exposed_communication},
      {"idle", measured.idle + measured.outside_kernels, predicted.idle}};
  for (std::size_t c = 0; c < kNumComputeClasses; ++c)
    parts.push_back({"compute: " + std::string(kComputeClassNames[c]), measured.by_class[c],
                     predicted.by_class[c]});
  std::erase_if(parts, [](const SplitPart& part) {
    return part.measured <= Seconds(0) && part.predicted <= Seconds(0);
  });
  std::ranges::stable_sort(parts, std::greater(), [](const SplitPart& part) {
    return std::abs(part.difference().value());
  });
  return parts;
}

const RankTimeline& trace_of_rank(const TracedRun& run, std::int64_t rank) {
  std::vector<std::int64_t> traced;
  for (const RankTimeline& trace : run.traces) {
    if (rank < 0 || trace.process.rank == rank) return trace;
    traced.push_back(trace.process.rank);
  }
  throw Error(ErrorKind::kUsage, "--rank " + std::to_string(rank) +
                                     " has no trace; the traces are of " + ranks_text(traced));
}

Diagnosis diagnose(const TracedRun& run, const DiagnoseOptions& options) {
  const RankTimeline& shown = trace_of_rank(run, options.rank);
  Diagnosis diagnosis;
  diagnosis.device = shown.on_cpu ? "CPU" : shown.process.device;
  diagnosis.world_size = std::max<std::int64_t>(shown.process.world_size, 0);
  diagnosis.steps = run.all_steps(shown);
  diagnosis.measured = measured_split(run, shown);
  for (const RankTimeline& trace : run.traces)
    diagnosis.ranks.push_back(measured_split(run, trace));
  diagnosis.warnings = run.warnings;
  if (shown.on_cpu && !shown.process.device.empty())
    diagnosis.warnings.push_back(
        warning_note("no_gpu_kernels",
                     "the host has a " + shown.process.device +
                         ", but the trace has no GPU kernels, so it is read as training "
                         "on the CPU; for a GPU, profile with ProfilerActivity.CUDA",
                     {{"device", shown.process.device}}));
  if (options.prediction != nullptr) add_prediction(shown, options, diagnosis);
  if (options.hardware != nullptr) warn_of_hardware(shown, *options.hardware, diagnosis);
  diagnosis.parts = compare_parts(diagnosis.measured, diagnosis.predicted.value_or(StepSplit{}));
  diagnosis.causes = find_causes(run, options.hardware, diagnosis.measured.step_time);
  return diagnosis;
}

}  // namespace stepcast
