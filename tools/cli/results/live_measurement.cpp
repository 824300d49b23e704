#include "tools/cli/results/live_measurement.h"

#include <algorithm>
#include <cmath>

#include "kernels/runtime/compare/period.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/plain_text.h"
#include "sim/frameworks/accelerate_rules.h"
#include "sim/topology/chip_name.h"

namespace stepcast {
namespace {

/// The measured steps of one kind, such as DiLoCo's inner steps. Most jobs have only one kind.
struct StepSample {
  double weight = 0;                    ///< the number of such steps in a period
  std::vector<std::size_t> steps = {};  ///< indices into RankRecords::steps
};

bool run_same_blocks(const Job& job, std::int64_t step, std::int64_t other) {
  return std::ranges::all_of(job.programs, [&](const Program& program) {
    return std::ranges::all_of(program.blocks, [&](const Block& block) {
      return runs_in(block, step) == runs_in(block, other);
    });
  });
}

/// Returns the steps that count, by kind. Disturbed steps count too, since another program on a
/// rank's core is a fault that the verdict must show. Only a comparison has already dropped them.
std::vector<StepSample> step_samples(const LiveRun& run) {
  const std::vector<StepRecord>& records = run.outcome.ranks.front().steps;
  std::vector<StepSample> samples;
  for (const AlikeSteps& kind : kinds_of_steps(run.job)) {
    samples.push_back({.weight = static_cast<double>(kind.times)});
    for (std::size_t s = 0; s < records.size(); ++s)
      if (records[s].timed && run_same_blocks(run.job, records[s].step, kind.first) &&
          (!run.is_compared() || is_clean(run.outcome.ranks, s)))
        samples.back().steps.push_back(s);
  }
  return samples;
}

bool covers_period(const std::vector<StepSample>& samples) {
  return std::ranges::none_of(samples, [](const StepSample& kind) { return kind.steps.empty(); });
}

/// Returns the `quantile` of `seconds_of` a step, averaged over the kinds of steps in a period.
template <typename SecondsOfStep>
Seconds over_period(const std::vector<StepSample>& samples, const SecondsOfStep& seconds_of,
                    double quantile = 0.5) {
  double sum = 0, period = 0;
  for (const StepSample& kind : samples) {
    std::vector<double> seconds;
    for (const std::size_t step : kind.steps) seconds.push_back(seconds_of(step));
    sum += kind.weight * percentile(seconds, quantile);
    period += kind.weight;
  }
  return Seconds(sum / period);
}

Published live_figures(const LiveRun& run, const std::vector<StepSample>& samples) {
  Published figures;
  figures.source = "the timers of " + counted(std::ssize(run.outcome.ranks), "rank");
  figures.is_own = true;
  figures.memory_kind = MemoryKind::kAllocated;
  for (const RankRecords& rank : run.outcome.ranks)
    figures.peak_memory = std::max(figures.peak_memory, rank.peak_memory);
  if (run.is_compared()) {
    figures.steps = static_cast<std::int64_t>(run.comparison->steps - run.comparison->disturbed);
    figures.step_time = run.comparison->measured;
    figures.step_time_p10 = run.comparison->measured_q10;
    figures.step_time_p90 = run.comparison->measured_q90;
    return figures;
  }
  const auto wall = [&](std::size_t step) { return step_time(run.outcome.ranks, step).value(); };
  for (const StepSample& kind : samples) figures.steps += std::ssize(kind.steps);
  figures.step_time = over_period(samples, wall);
  figures.step_time_p10 = over_period(samples, wall, 0.1);
  figures.step_time_p90 = over_period(samples, wall, 0.9);
  return figures;
}

/// Returns the run over time. An interval covers whole periods of `period` steps, so that the
/// longer steps of a period are not taken for stalls.
std::vector<StepInterval> live_intervals(const std::vector<RankRecords>& ranks, double period) {
  constexpr double kMaxIntervals = 10'000;
  const std::vector<StepRecord>& records = ranks.front().steps;
  const double length =
      period * std::ceil(static_cast<double>(records.size()) / period / kMaxIntervals);
  std::vector<StepInterval> intervals;
  for (std::size_t s = 0; s < records.size(); ++s) {
    // Each round of a comparison starts with a step that refills the caches, which is no stall.
    if (records[s].round >= 0 && !records[s].timed) continue;
    const auto kind =
        records[s].timed ? StepInterval::Kind::kTraining : StepInterval::Kind::kWarmUp;
    if (intervals.empty() || intervals.back().kind != kind || intervals.back().steps >= length)
      intervals.push_back({.steps = 0, .kind = kind});
    StepInterval& interval = intervals.back();
    interval.last_step = records[s].step;
    interval.steps += 1;
    interval.step_time += (step_time(ranks, s) - interval.step_time) / interval.steps;
  }
  if (intervals.back().steps < period) intervals.pop_back();
  return intervals;
}

std::vector<RankTimeSplit> live_splits(const std::vector<RankRecords>& ranks,
                                       std::vector<StepSample> samples) {
  // A GPU times its ops in only some steps. The other steps seem to pass entirely outside of ops.
  for (StepSample& kind : samples)
    std::erase_if(kind.steps, [&](std::size_t s) {
      return ranks.front().steps[s].outside >= ranks.front().steps[s].wall;
    });
  if (!covers_period(samples)) return {};
  std::vector<RankTimeSplit> splits;
  for (const RankRecords& rank : ranks) {
    const auto compute = [&](std::size_t s) {
      return rank.steps[s].wall - rank.steps[s].waited - rank.steps[s].outside;
    };
    // A rank that ends its step early waits for the others in the barrier before the next step.
    const auto communication = [&](std::size_t s) {
      return rank.steps[s].waited + step_time(ranks, s).value() - rank.steps[s].wall;
    };
    const auto loading = [&](std::size_t s) { return rank.steps[s].outside; };
    splits.push_back({.compute = over_period(samples, compute),
                      .communication = over_period(samples, communication),
                      .data_wait = over_period(samples, loading)});
  }
  return splits;
}

}  // namespace

std::string why_not_judged(const LiveRun& run) {
  const Scenario& scenario = run.scenario;
  if (!run.outcome.failure.empty()) return "the run ended early";
  if (run.has_reference_kernels) return "the kernels of --reference are not predicted";
  const bool on_gpu = run.outcome.ranks.front().on_gpu;
  if (on_gpu ? !has_chip_of(run.device, scenario.topology.device) : !runs_on_cpus(scenario))
    return "the scenario is for " + scenario.topology.device.name + ", but the ranks ran on " +
           run.device + "; use a topology with that device";
  if (scenario.stack.kernel_library != "stepcast")
    return "stack \"" + scenario.stack.name +
           "\" does not describe the kernels of a live run; use \"" +
           (on_gpu ? "stepcast-live-gpu\"" : "stepcast-live\"");
  if (run.is_compared() || covers_period(step_samples(run))) return "";
  if (run.comparison) return run.comparison->not_measurable;
  return steps_to_repeat(run.job).empty()
             ? "no step was timed after the warm-up; increase --steps"
             : "the job's steps differ, and not every kind was timed; increase --steps";
}

std::optional<Seconds> periodic_step_time(const LiveRun& run) {
  if (!run.outcome.failure.empty()) return std::nullopt;
  const std::vector<StepSample> samples = step_samples(run);
  if (samples.size() < 2 || !covers_period(samples)) return std::nullopt;
  return live_figures(run, samples).step_time;
}

MeasuredRun measured_run_of(const LiveRun& run) {
  const std::vector<StepSample> samples = step_samples(run);
  Scenario scenario = run.scenario;
  scenario.published = live_figures(run, samples);
  MeasuredRun measured{.name = "the live run",
                       .scenario = scenario,
                       .report = predict(scenario).report,
                       .is_of_job = true};
  measured.split = {scenario.published.source, live_splits(run.outcome.ranks, samples)};
  double period = 0;
  for (const StepSample& kind : samples) period += kind.weight;
  if (covers_period(samples)) measured.times.intervals = live_intervals(run.outcome.ranks, period);
  if (samples.size() > 1)
    measured.times.reading = "each kind of step weighted by its share of a period";
  return measured;
}

}  // namespace stepcast
