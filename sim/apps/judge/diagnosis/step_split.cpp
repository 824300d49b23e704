#include "sim/apps/judge/diagnosis/step_split.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/judge/diagnosis/what_if.h"

namespace stepcast {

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

}  // namespace stepcast
