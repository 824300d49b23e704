#include "sim/apps/judge/verdict/assessment.h"

#include <algorithm>
#include <span>
#include <tuple>

namespace stepcast {
namespace {

/// Returns the mean wall-clock time of a step, with all stalls. A prediction has no warm-up,
/// checkpoints, evaluations or restarts, so these pauses count only if they dominate the run. They
/// are measured against the `predicted` step, so that slower steps excuse no longer pause.
double mean_wall_time(const StepSeries& series, double predicted) {
  // This is PyTorch's default timeout for NCCL.
  constexpr double kExcusedSeconds = 600;
  double time = 0, steps = 0, paused_time = 0, paused_steps = 0;
  // The first interval may include the loading and the compilation of the model.
  for (const SeriesPoint& point : std::span(series).subspan(series.front().is_startup ? 1 : 0)) {
    const bool trains = point.kind == StepInterval::Kind::kTraining;
    (trains ? time : paused_time) += point.duration;
    (trains ? steps : paused_steps) += point.steps;
  }
  const double all_steps = steps + paused_steps;
  const bool is_excused =
      paused_time - paused_steps * predicted <= std::max(kExcusedSeconds, all_steps * predicted);
  return std::max(time / steps, is_excused ? 0 : (time + paused_time) / all_steps);
}

/// Returns the step time at the end of a run. Other faults can hide a slowdown from the history,
/// but cannot shorten the fastest of the last intervals.
double final_step_time(const RunHistory& history) {
  std::vector<double> times;
  for (const SeriesPoint& point : history.series)
    if (point.kind == StepInterval::Kind::kTraining) times.push_back(point.per_step());
  const std::span last =
      std::span(times).last(std::min(times.size(), shortest_level(times.size())));
  return std::max(std::ranges::min(last),
                  history.slows_down() ? history.levels.current.value() : 0);
}

void add_sustained_verdict(Assessment& one, const Acceptance& acceptance) {
  // A smaller excess over the median is shown only if it changes the result. This is a convention.
  constexpr double kNotableExcess = 1.15;
  if (!one.verdict.time || one.history.series.empty()) return;
  const JudgedValue& median = *one.verdict.time;
  const double mean = mean_wall_time(one.history.series, median.predicted),
               last = final_step_time(one.history), pace = std::max(mean, last);
  const auto crosses = [&](double limit) { return median.measured <= limit && pace > limit; };
  // After a slow start, even a run that slows down again can have a pace below its median. That
  // pace must not excuse the median.
  for (const double limit : {median.high, kSlowRatio * median.predicted})
    if (pace <= limit && median.measured > limit) return;
  if (!one.history.slows_down() && pace < kNotableExcess * median.measured &&
      !crosses(median.high) && !crosses(kSlowRatio * median.predicted) &&
      !(acceptance.tolerance && crosses(median.predicted * (1 + *acceptance.tolerance))))
    return;
  Verdict sustained = one.verdict;
  sustained.time->measured = pace;
  one.sustained = sustained;
  one.is_mean_sustained = mean >= last;
}

/// Returns why `one`, which is among `all`, fails `acceptance`, or "".
std::string failure_of_run(const Assessment& one, std::span<const Assessment> all,
                           const Acceptance& acceptance) {
  const MeasuredRun& run = *one.run;
  if (!acceptance.is_given() || run.is_superseded) return "";
  if (run.scenario.published.out_of_memory) return "it ran out of memory";
  if (!run.times.failure.empty()) return run.times.failure;
  for (const Verdict& verdict : {one.decisive_verdict(), one.verdict})
    if (std::string failure = acceptance.failure_of(verdict); !failure.empty()) return failure;
  if (!run.times.is_logged || run.is_probe) return "";
  // A figure that no run has is the caller's usage error, but no run stands in for another.
  const bool is_outside = acceptance.less_memory;
  const auto has_time = [](const Assessment& of) { return of.verdict.time.has_value(); };
  const auto has_memory = [](const Assessment& of) { return has_comparable_memory(of.verdict); };
  if ((acceptance.slower || acceptance.faster) && !has_time(one) &&
      (is_outside || std::ranges::any_of(all, has_time)))
    return "its log gives no step time";
  if (acceptance.needs_memory && !has_memory(one) && std::ranges::any_of(all, has_memory))
    return "its log gives no comparable peak memory";
  return "";
}

bool needs_causes(const Assessment& one) {
  const Verdict& verdict = one.decisive_verdict();
  if ((verdict.is_slow() || verdict.out_of_memory) && one.run->is_of_job) return true;
  return !verdict.is_inside() || is_inconclusive(verdict) || one.history.slows_down() ||
         !one.failure.empty();
}

}  // namespace

std::vector<Assessment> assessments_of(const MeasuredRuns& all, const Acceptance& acceptance) {
  std::vector<Assessment> assessments;
  for (const MeasuredRun& run : all.runs) {
    Assessment one{.run = &run, .verdict = run.verdict(), .history = history_of(run)};
    add_sustained_verdict(one, acceptance);
    assessments.push_back(std::move(one));
  }
  for (Assessment& one : assessments) one.failure = failure_of_run(one, assessments, acceptance);
  std::ranges::stable_sort(assessments, std::ranges::greater(), [](const Assessment& one) {
    const Verdict& verdict = one.decisive_verdict();
    return std::tuple(one.run->is_of_job && !one.run->is_superseded, !one.failure.empty(),
                      needs_causes(one), !verdict.is_healthy(),
                      verdict.time ? verdict.time->ratio() : 0);
  });
  return assessments;
}

std::vector<Assessment> assess(const MeasuredRuns& all, const Acceptance& acceptance,
                               const Library& library,
                               const std::function<void(const std::string& work)>& on_work) {
  std::vector<Assessment> assessments = assessments_of(all, acceptance);
  if (assessments.empty() || (!needs_causes(assessments.front()) && all.findings.empty()))
    return assessments;
  Assessment& first = assessments.front();
  const auto index = static_cast<std::size_t>(first.run - all.runs.data());
  // The ranking finds a slowdown itself, but stalls must become part of the step that it explains.
  MeasuredRuns explained = all;
  if (first.sustained && !first.history.slows_down())
    explained.runs[index].scenario.published.step_time = Seconds(first.sustained->time->measured);
  first.causes = rank_causes(explained, index, library, on_work);
  return assessments;
}

}  // namespace stepcast
