#include "sim/apps/judge/verdict/history/step_series.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "sim/base/numerics/portable_math.h"
#include "sim/base/numerics/statistics.h"

namespace stepcast {
namespace {

StepSeries points_with_time(const std::vector<StepInterval>& intervals) {
  StepSeries series;
  SeriesPoint point;
  for (const StepInterval& interval : intervals) {
    point.kind = std::max(point.kind, interval.kind);
    if (!series.empty() && interval.last_step < series.back().last_step)
      point.kind = StepInterval::Kind::kRestart;
    point.is_startup =
        point.kind == StepInterval::Kind::kRestart ||
        (point.kind == StepInterval::Kind::kWarmUp && (series.empty() || series.back().is_startup));
    point.last_step = interval.last_step;
    point.steps += interval.steps;
    point.duration += (interval.step_time * interval.steps + interval.untimed).value();
    point.untimed += interval.untimed.value();
    if (point.steps > 0 && point.duration > 0)
      series.push_back(std::exchange(point, {.start = point.start + point.duration}));
  }
  return series;
}

/// Estimates the standard deviation of ln(step time), in two ways that stalls hardly affect: from
/// the median deviation, and from the fastest steps. The divisors are the normal quantiles.
double relative_step_noise(const StepSeries& series) {
  std::vector<double> deviations, sizes;
  for (const SeriesPoint& point : series) {
    if (point.kind != StepInterval::Kind::kTraining) continue;
    deviations.push_back(natural_log(point.per_step() / point.usual));
    sizes.push_back(std::abs(deviations.back()));
  }
  // Deviations from a running median understate the noise, and more so in a short series.
  const double margin = 1 + 10 / static_cast<double>(sizes.size());
  return margin * std::max(median(sizes) / 0.6745, -percentile(deviations, 0.05) / 1.645);
}

}  // namespace

std::int64_t SeriesPoint::first_step() const {
  return last_step - std::max<std::int64_t>(std::llround(steps), 1) + 1;
}

double SeriesPoint::coarsest_tick() const {
  for (const double tick : {1.0, 0.1, 0.01})
    if (std::abs(std::remainder(duration, tick)) < 1e-5) return tick;
  return 0.001;
}

double logged_steps(const StepSeries& series) {
  double steps = 0;
  for (const SeriesPoint& point : series) steps += point.steps;
  return steps;
}

StepSeries step_series(const std::vector<StepInterval>& intervals) {
  StepSeries series = points_with_time(intervals);
  // If every interval has a pause, the pauses cannot be separated from the steps.
  const bool always_pauses = std::ranges::none_of(series, &SeriesPoint::is_ordinary);
  std::vector<double> training, step_counts;
  for (SeriesPoint& point : series) {
    if (always_pauses && !point.is_startup) point.kind = StepInterval::Kind::kTraining;
    if (point.kind != StepInterval::Kind::kTraining) continue;
    training.push_back(point.per_step());
    step_counts.push_back(point.steps);
  }
  if (training.empty()) return {};

  // A running median ignores stalls, but follows a change of level without delay.
  const std::size_t window = std::min(2 * shortest_level(training.size()) - 1, training.size());
  std::size_t seen = 0;
  for (SeriesPoint& point : series) {
    const std::size_t first = std::min(seen - std::min(seen, window / 2), training.size() - window);
    point.usual = median(std::span(training).subspan(first, window));
    if (point.kind == StepInterval::Kind::kTraining) ++seen;
  }

  // A stall that the log announces needs less evidence than one that only the times show.
  constexpr double kSigmas = 4, kAnnouncedSigmas = 2, kLeastSteps = 0.25, kLeastTicks = 1.5;
  const double usual_sigma = relative_step_noise(series), usual_steps = median(step_counts);
  for (SeriesPoint& point : series) {
    // The mean of fewer steps is noisier.
    const double sigma = usual_sigma * std::sqrt(std::max(usual_steps / point.steps, 1.0));
    const double sigmas = point.kind == StepInterval::Kind::kTraining ? kSigmas : kAnnouncedSigmas;
    const double expected = point.steps * point.usual;
    point.noise = std::max({expected * (exponential(sigmas * sigma) - 1), kLeastSteps * point.usual,
                            kLeastTicks * point.coarsest_tick()});
    if (point.duration - expected > point.noise) point.stall = point.duration - expected;
  }
  return series;
}

}  // namespace stepcast
