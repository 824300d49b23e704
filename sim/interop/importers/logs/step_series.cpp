#include "sim/interop/importers/logs/step_series.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "sim/base/numerics/statistics.h"

namespace stepcast {

bool StepSeries::restarts_at(const LoggedStep& report) const {
  if (empty() || report.step >= last().step ||
      std::ranges::find(recent_, report.step, &LoggedStep::step) != recent_.end())
    return false;
  const auto same = std::ranges::lower_bound(intervals_, report.step, {},
                                             [](const Interval& at) { return at.report.step; });
  const bool is_first = same == intervals_.begin();
  // An earlier step number means either a restart or a late line from another rank, and comparing
  // with the stored step time tells which. If no time is stored (the line was corrupted, or add()
  // dropped it to bound memory), assume a restart only if the step precedes all stored steps.
  if (same == intervals_.end() || same->report.step != report.step) return is_first;
  // Ranks synchronize in every step, so their step times agree closely. The first report needs a
  // larger tolerance, because the ranks start at different times.
  const double tolerance = is_first ? 0.5 : 0.02;
  return std::abs(report.value / same->report.value - 1) > tolerance;
}

void StepSeries::add(const LoggedStep& report) {
  constexpr std::size_t kRecentReports = 4, kMaxIntervals = std::size_t{1} << 18;
  if (!(report.value > 0) || (!empty() && report.step <= last().step)) return;
  const Interval interval{.report = report,
                          .steps = report.step - (empty() ? 0 : last().step),
                          .has_pause = std::exchange(has_pause_, false),
                          .changes_batch = !empty() && report.batch != last().batch};
  if (recent_.size() == kRecentReports) recent_.erase(recent_.begin());
  recent_.push_back(report);
  if (count_++ % stride_ != 0) return;
  intervals_.push_back(interval);
  if (intervals_.size() < kMaxIntervals) return;
  for (std::size_t i = 0; i < kMaxIntervals / 2; ++i) intervals_[i] = intervals_[2 * i];
  intervals_.resize(kMaxIntervals / 2);
  stride_ *= 2;
}

std::optional<StepStatistics> StepSeries::statistics(std::int64_t batch,
                                                     std::size_t unusable) const {
  constexpr std::int64_t kWarmUpSteps = 10;
  std::size_t first = unusable;
  while (first < intervals_.size() / 2 &&
         intervals_[first].report.step - intervals_[0].report.step < kWarmUpSteps)
    ++first;
  for (const bool with_pauses : {false, true}) {
    std::vector<double> values;
    std::int64_t steps = 0;
    for (std::size_t i = first; i < intervals_.size(); ++i) {
      const Interval& interval = intervals_[i];
      if (interval.has_pause && !with_pauses) continue;
      if (interval.report.batch != 0 && interval.report.batch != batch) continue;
      if (interval.changes_batch && interval.steps > 1) continue;
      values.push_back(interval.report.value);
      steps += interval.steps;
    }
    if (values.empty()) continue;
    return StepStatistics{.median = median(values),
                          .p10 = percentile(values, 0.1),
                          .p90 = percentile(values, 0.9),
                          .steps = std::min(steps, last().step / stride_) * stride_,
                          .has_pauses = with_pauses};
  }
  return std::nullopt;
}

}  // namespace stepcast
