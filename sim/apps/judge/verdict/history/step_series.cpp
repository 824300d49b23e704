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

/// Two step times whose ratio is below this count as the same level.
constexpr double kLeastLevelRatio = 1.05;

/// The ordinary intervals of a series. A range of them is given by indices, as [begin, end).
class OrdinarySteps {
 public:
  explicit OrdinarySteps(const StepSeries& series) {
    bool has_restarted = false;
    for (const SeriesPoint& point : series) {
      has_restarted |= point.kind == StepInterval::Kind::kRestart;
      if (!point.is_ordinary()) continue;
      if (has_restarted) restarts_.push_back(size());
      has_restarted = false;
      first_steps_.push_back(point.first_step());
      time_sums_.push_back(time_sums_.back() + point.duration);
      step_sums_.push_back(step_sums_.back() + point.steps);
      tick_ = std::min(tick_, point.coarsest_tick());
    }
  }

  std::size_t size() const { return first_steps_.size(); }
  double level(std::size_t begin, std::size_t end) const {
    return (time_sums_[end] - time_sums_[begin]) / (step_sums_[end] - step_sums_[begin]);
  }
  /// Returns the largest relative error of a level that the resolution of the clock can cause.
  double clock_error(std::size_t begin, std::size_t end) const {
    return tick_ / (time_sums_[end] - time_sums_[begin]);
  }
  LevelChange change_at(std::size_t index, double before, double after) const {
    // Noise can move the estimated position of a change by an interval.
    const auto is_near = [&](std::size_t at) { return at <= index + 1 && index <= at + 1; };
    return {.step = first_steps_[index],
            .before = Seconds(before),
            .after = Seconds(after),
            .begins_at_restart = std::ranges::any_of(restarts_, is_near)};
  }

 private:
  std::vector<double> time_sums_{0}, step_sums_{0};
  std::vector<std::int64_t> first_steps_;
  std::vector<std::size_t> restarts_;
  double tick_ = 1;
};

/// The indices at which levels begin, followed by the number of intervals.
using LevelBounds = std::vector<std::size_t>;

struct LevelSplit {
  std::size_t index = 0;  ///< 0 if the range is too short to split
  double gain = -1;       ///< the decrease of the sum of squared errors
};

LevelSplit best_level_split(const OrdinarySteps& steps, std::size_t begin, std::size_t end) {
  const std::size_t shortest = shortest_level(steps.size());
  LevelSplit best;
  for (std::size_t at = begin + shortest; at + shortest <= end; ++at) {
    const double difference = steps.level(begin, at) - steps.level(at, end);
    const double gain = difference * difference * static_cast<double>((at - begin) * (end - at)) /
                        static_cast<double>(end - begin);
    if (gain > best.gain) best = {at, gain};
  }
  return best;
}

/// Proposes more levels than a run is likely to have, by binary segmentation.
LevelBounds candidate_levels(const OrdinarySteps& steps) {
  constexpr std::size_t kMostLevels = 32;
  LevelBounds bounds = {0, steps.size()};
  while (bounds.size() <= kMostLevels) {
    LevelSplit best;
    for (std::size_t i = 1; i < bounds.size(); ++i)
      best = std::ranges::max(best, best_level_split(steps, bounds[i - 1], bounds[i]), {},
                              &LevelSplit::gain);
    if (best.index == 0) break;
    bounds.insert(std::ranges::lower_bound(bounds, best.index), best.index);
  }
  return bounds;
}

/// Returns the relative standard deviation of the means of `block` consecutive intervals around
/// their level, pooled over the levels from `first` to `last`.
double block_scatter(const OrdinarySteps& steps, const LevelBounds& bounds, std::size_t first,
                     std::size_t last, std::size_t block) {
  double squares = 0, degrees_of_freedom = 0;
  for (std::size_t i = first; i <= last; ++i) {
    const std::size_t begin = bounds[i], size = bounds[i + 1] - begin, blocks = size / block;
    const double level = steps.level(begin, begin + size);
    for (std::size_t b = 0; b < blocks; ++b) {
      const double error =
          steps.level(begin + size * b / blocks, begin + size * (b + 1) / blocks) / level - 1;
      squares += error * error;
      if (b > 0) ++degrees_of_freedom;
    }
  }
  return std::sqrt(squares / degrees_of_freedom);
}

struct LevelDrift {
  LevelChange change;
  std::int64_t settled_step = 0;  ///< the step at which the new level is reached
};

/// Returns the drift within a range, if the means of its blocks move almost only in one direction.
std::optional<LevelDrift> drift_within(const OrdinarySteps& steps, std::size_t begin,
                                       std::size_t end) {
  constexpr std::size_t kBlocks = 12;
  constexpr double kLargestReversal = 0.12, kOnset = 0.05;  // Both are relative to the net change.
  if (end - begin < 2 * kBlocks) return {};
  const auto edge = [&](std::size_t b) { return begin + (end - begin) * b / kBlocks; };
  const auto level = [&](std::size_t b) { return steps.level(edge(b), edge(b + 1)); };
  const double before = level(0), after = level(kBlocks - 1);
  if (std::max(after / before, before / after) <
      kLeastLevelRatio + 2 * steps.clock_error(begin, edge(1)))
    return {};
  double furthest = 0;
  std::size_t onset = 0, settled = 1;
  for (std::size_t b = 1; b < kBlocks; ++b) {
    const double progress = (level(b) - before) / (after - before);
    if (progress < furthest - kLargestReversal) return {};
    furthest = std::max(furthest, progress);
    if (progress < kOnset) onset = b;
    if (progress < 1 - kOnset) settled = b + 1;
  }
  LevelChange drift = steps.change_at(edge(onset), before, after);
  drift.is_gradual = true;
  return LevelDrift{drift, steps.change_at(edge(settled), before, after).step};
}

/// Returns whether a jump at `at` begins or ends a drift, as when a restart cures a leak. The drift
/// would count as scatter, so the jump is compared with the steps between the other blocks.
bool interrupts_drift(const OrdinarySteps& steps, std::size_t begin, std::size_t at,
                      std::size_t end) {
  constexpr double kLeastExcess = 3;
  const std::size_t block = std::min(at - begin, end - at) / 12;
  if (block < 2 || (!drift_within(steps, begin, at) && !drift_within(steps, at, end))) return false;
  const auto jump = [&](std::size_t i) {
    return std::abs(natural_log(steps.level(i, i + block) / steps.level(i - block, i)));
  };
  for (std::size_t i = begin + block + (at - begin) % block; i + block <= end; i += block)
    if (i != at && kLeastExcess * jump(i) > jump(at)) return false;
  return jump(at) > natural_log(kLeastLevelRatio) + 2 * steps.clock_error(at, at + block);
}

/// Returns the size of the change at bounds[i], relative to the smallest size that is reported.
/// The noise is measured on the time scale of the change, so it need not be independent.
double change_strength(const OrdinarySteps& steps, const LevelBounds& bounds, std::size_t i) {
  constexpr double kSigmasOfRun = 5, kSigmasOfLevel = 2.5;
  constexpr std::size_t kBlocks = 4;
  const std::size_t begin = bounds[i - 1], at = bounds[i], end = bounds[i + 1];
  if (interrupts_drift(steps, begin, at, end)) return 1;
  const std::size_t block = std::max<std::size_t>(std::min(at - begin, end - at) / kBlocks, 1);
  const auto difference = [&](std::size_t from, std::size_t to) {
    return std::abs(natural_log(steps.level(at, to) / steps.level(from, at)));
  };
  // At least half of a sudden change lies between the adjacent blocks, unlike that of a drift.
  return std::min(difference(begin, end), 2 * difference(at - block, at + block)) /
         std::max({natural_log(kLeastLevelRatio) + steps.clock_error(begin, at) +
                       steps.clock_error(at, end),
                   kSigmasOfRun * block_scatter(steps, bounds, 0, bounds.size() - 2, block),
                   kSigmasOfLevel * block_scatter(steps, bounds, i - 1, i - 1, block),
                   kSigmasOfLevel * block_scatter(steps, bounds, i, i, block)});
}

/// Removes the weakest candidate until all remaining changes stand out from the noise.
LevelBounds significant_levels(const OrdinarySteps& steps) {
  LevelBounds bounds = candidate_levels(steps);
  while (bounds.size() > 2) {
    std::vector<double> strengths;
    for (std::size_t i = 1; i + 1 < bounds.size(); ++i)
      strengths.push_back(change_strength(steps, bounds, i));
    const auto weakest = std::ranges::min_element(strengths);
    if (*weakest >= 1) break;
    const auto before = weakest - strengths.begin();
    bounds.erase(bounds.begin() + before + 1);
    // The neighbors of the removed change may now have better positions.
    for (const auto i : {before, before + 1})
      if (i > 0 && i + 1 < std::ssize(bounds))
        bounds[i] = best_level_split(steps, bounds[i - 1], bounds[i + 1]).index;
  }
  return bounds;
}

/// Appends `next` to `changes`, unless it only ends earlier changes, at `settled_step`. The log
/// starts at `first_step`.
void record_level_change(const LevelChange& next, std::int64_t settled_step,
                         std::int64_t first_step, std::vector<LevelChange>& changes) {
  bool is_return = false;
  for (LevelChange& earlier : changes) {
    if (earlier.end_step || earlier.is_slowdown() == next.is_slowdown()) continue;
    // After a slow start, the faster level is the normal one, and leaving it is a slowdown.
    if (next.is_slowdown() && next.step - earlier.step >= earlier.step - first_step) continue;
    const double rest =
        next.is_slowdown() ? earlier.before / next.after : next.after / earlier.before;
    if (rest >= kLeastLevelRatio) continue;
    earlier.end_step = settled_step;
    earlier.ends_at_restart = next.begins_at_restart;
    is_return |= rest > 1 / kLeastLevelRatio;
  }
  if (!is_return) changes.push_back(next);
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

StepLevels step_levels(const StepSeries& series) {
  const OrdinarySteps steps(series);
  const LevelBounds bounds = significant_levels(steps);
  const std::int64_t first_step = series.front().first_step();
  StepLevels levels;
  for (std::size_t i = 0; i + 1 < bounds.size(); ++i) {
    const auto drift = drift_within(steps, bounds[i], bounds[i + 1]);
    const Seconds level =
        drift ? drift->change.before : Seconds(steps.level(bounds[i], bounds[i + 1]));
    if (i == 0)
      levels.first = level;
    else if (const LevelChange jump =
                 steps.change_at(bounds[i], levels.current.value(), level.value());
             std::max(level / levels.current, levels.current / level) >= kLeastLevelRatio)
      record_level_change(jump, jump.step, first_step, levels.changes);
    if (drift) record_level_change(drift->change, drift->settled_step, first_step, levels.changes);
    levels.current = drift ? drift->change.after : level;
  }
  return levels;
}

}  // namespace stepcast
