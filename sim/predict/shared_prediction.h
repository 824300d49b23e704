// Predicts jobs that share a cluster's network.
#pragma once

#include <vector>

#include "sim/predict/hot_links.h"
#include "sim/predict/result/step_report.h"
#include "sim/scenario/shared_cluster.h"

namespace stepcast {

/// The effect of sharing a cluster on one job.
struct JobOutcome {
  Seconds step_time_alone;  ///< the mean step time while the other jobs' GPUs are idle
  Seconds step_time;        ///< the mean step time while all jobs are running
  Grade grade{};
  /// `step_time_alone` and `step_time`, corrected for the simulator's error on similar measured
  /// runs (Report::expected_time_of()).
  Seconds expected_step_time_alone{}, expected_step_time{};
  Report alone = {};  ///< the prediction of the job by itself
  /// Returns how many times longer a step takes on the shared cluster than when the job runs alone.
  double slowdown() const { return step_time / step_time_alone; }
};

/// The result of predict() for a shared cluster.
struct SharedPrediction {
  std::vector<JobOutcome> jobs;  ///< in the order of SharedCluster::jobs
  Job job;                       ///< all jobs merged into one; rank g runs on GPU g
  /// The simulation of `job`.
  Simulation together;
  /// The busiest links, in descending order of utilization. Filled only if
  /// SimulateOptions::attribute is set. HotLink::loads gives each job's share of the link's bytes.
  /// HotLink::busy is the sum of the jobs' utilizations, each computed as transfer time / that
  /// job's run time.
  std::vector<HotLink> hot_links;
};

/// Predicts how the jobs of `cluster` slow each other down, by simulating each job alone and then
/// all jobs together.
///
/// Each job's transfers use the link efficiency of that job's software stack. In all simulations, a
/// link's total throughput is capped at the highest efficiency of any job.
///
/// If routes depend on an ECMP seed, the times are medians over several seeds, and `together` is
/// the simulation with the median seed. `options` applies to the joint simulation, and its
/// `slowdown` and `start` must be empty.
///
/// Throws the errors of build_programs() and simulate().
SharedPrediction predict(const SharedCluster& cluster, const SimulateOptions& options = {});
/// Checks that the jobs of `cluster` can be simulated, alone and together, without running a
/// simulation. Throws the errors that predict(cluster) would throw.
void check(const SharedCluster& cluster);

}  // namespace stepcast
