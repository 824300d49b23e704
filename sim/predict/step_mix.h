// Simulates the kinds of step that a prediction averages. There are several if sites synchronize
// only every few steps, or if microbatches differ in length.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "sim/engine/simulate.h"
#include "sim/predict/length_waits.h"

namespace stepcast {

/// The load and the staleness in training with parameter servers.
struct ServersReport {
  double fullest = 1;  ///< the bytes of the most loaded server divided by the mean
  /// For asynchronous training: the worker steps per second, and the mean number of other workers'
  /// updates between a worker's reading the weights and pushing its own update.
  double updates_per_s = 0, staleness = 0;
};

/// The simulation of one variant of the training step, such as a step with a given microbatch
/// shape, or one in which sites synchronize.
struct SimulatedStep {
  /// The programs of this step, if they differ from the job that all steps share. Jobs that differ
  /// only in their microbatch shape are not stored, except for the step that traces show.
  std::optional<Job> job;
  Simulation simulation;
  std::int64_t times = 1;  ///< occurrences of this step in a period
  std::optional<ServersReport> servers = {};
  Flops executed = {};  ///< the step's FLOPs; set only if microbatches differ in length

  /// Returns this step's own job if it has one, and otherwise the common job `all`.
  const Job& job_or(const Job& all) const { return job ? *job : all; }
};
struct StepMix {
  std::vector<SimulatedStep> steps;
  LengthWaits waits = {};
  /// The step that traces show: the slowest one, of the most common microbatch shape.
  std::size_t shown = 0;

  /// Returns the mean step time, as make_report() does, but without the wait for the data loader.
  Seconds step_time() const;
};

/// Simulates every kind of step of a job.
using SimulateJob = std::function<std::vector<SimulatedStep>(const Job&, const SimulateOptions&)>;

/// Simulates `job`, which was built from `scenario`. If its microbatches differ in length, `job`
/// has the largest one only, so a job is built and simulated for each of a few shapes. A caller
/// that keeps a network between plans passes its own `simulate_job`; the shown step's job then
/// lacks its allocations.
StepMix simulate_mix(const Scenario& scenario, const Job& job, const SimulateOptions& options,
                     SimulateJob simulate_job = {});

/// Simulates `job`, which was built from `scenario`, and returns its step time without the wait for
/// the data loader (Report::busy_time). Builds no report.
Seconds simulate_busy_time(const Scenario& scenario, const Job& job);

/// Throws the errors that simulating `job` would throw, without simulating it.
void check_steps(const Scenario& scenario, const Job& job);

}  // namespace stepcast
