#include "sim/apps/judge/verdict/assessment.h"

#include <algorithm>
#include <tuple>

namespace stepcast {
namespace {

/// Returns the mean wall-clock time of a training step, or 0 without a series. It includes stalls,
/// except for isolated ones and those that the log explains.
double mean_wall_time(const RunHistory& history) {
  double time = 0, steps = 0;
  for (const SeriesPoint& point : history.series) {
    if (point.kind != StepInterval::Kind::kTraining) continue;
    time += point.duration;
    steps += point.steps;
  }
  for (const StallGroup& group : history.stalls)
    if (group.kind == StepInterval::Kind::kTraining && !group.recurs) time -= group.time.value();
  return steps > 0 ? time / steps : 0;
}

std::optional<Verdict> sustained_verdict(Verdict verdict, const RunHistory& history) {
  // A smaller excess is taken for the usual cost of checkpoints and logging. This is a convention.
  constexpr double kHiddenFrom = 1.15;
  if (!verdict.time) return std::nullopt;
  const double pace =
      history.slows_down() ? history.levels.current.value() : mean_wall_time(history);
  if (!history.slows_down() && pace < kHiddenFrom * verdict.time->measured) return std::nullopt;
  verdict.time->measured = pace;
  return verdict;
}

bool needs_causes(const Assessment& one) {
  const Verdict& verdict = one.decisive_verdict();
  return !verdict.is_inside() || is_inconclusive(verdict) || one.history.slows_down() ||
         !one.failure.empty();
}

}  // namespace

std::vector<Assessment> assessments_of(const MeasuredRuns& all, const Acceptance& acceptance) {
  std::vector<Assessment> assessments;
  for (const MeasuredRun& run : all.runs) {
    Assessment one{.run = &run, .verdict = run.verdict(), .history = history_of(run)};
    one.sustained = sustained_verdict(one.verdict, one.history);
    if (!run.is_superseded) one.failure = acceptance.failure_of(one.decisive_verdict());
    assessments.push_back(std::move(one));
  }
  std::ranges::stable_sort(assessments, std::ranges::greater(), [](const Assessment& one) {
    const Verdict& verdict = one.decisive_verdict();
    return std::tuple(one.run->is_of_job && !one.run->is_superseded, !one.failure.empty(),
                      needs_causes(one), verdict.time ? verdict.time->ratio() : 0);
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
  first.causes = rank_causes(explained, index, library, on_work, first.run->split);
  return assessments;
}

}  // namespace stepcast
