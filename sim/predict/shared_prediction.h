// Predicts jobs that share a cluster's network.
#pragma once

#include <vector>

#include "sim/predict/hot_links.h"
#include "sim/scenario/shared_cluster.h"

namespace stepcast {

/// The effect of sharing a cluster on one job.
struct JobOutcome {
  Seconds step_time_alone;  ///< mean over the job's steps, with the other jobs' GPUs idle
  Seconds step_time;        ///< mean over the job's steps, with all jobs running
  Grade grade{};
  /// The two times above, with the correction and the lower bounds of the job's own prediction.
  Seconds expected_step_time_alone{}, expected_step_time{};
  /// Returns the ratio of the shared to the exclusive step time.
  double slowdown() const { return step_time / step_time_alone; }
};

/// The result of predict() for a shared cluster.
struct SharedPrediction {
  std::vector<JobOutcome> jobs;  ///< in the order of SharedCluster::jobs
  Job job;                       ///< all jobs merged into one; rank g runs on GPU g
  /// The simulation of `job`.
  Simulation together;
  /// The busiest links, in descending order; filled only with SimulateOptions::attribute. Loads are
  /// broken down by job, and `busy` is a fraction of the jobs' step times.
  std::vector<HotLink> hot_links;
};

/// Predicts how the jobs of `cluster` slow each other down: simulates each job alone, then all of
/// them together.
///
/// Each job reaches the link efficiency of its own stack. A link's total throughput is limited by
/// the most efficient of the jobs' stacks, both alone and together. Where a seed pins hashed routes
/// (ECMP), times are medians over several seeds, and `together` is the simulation of the median
/// seed. `options` apply to the joint simulation; their `slowdown` and `start` must be empty.
///
/// Throws the errors of build_programs() and simulate().
SharedPrediction predict(const SharedCluster& cluster, const SimulateOptions& options = {});
/// Checks that the jobs of `cluster` can be simulated, alone and together, without running a
/// simulation. Throws the errors that predict(cluster) would throw.
void check(const SharedCluster& cluster);

}  // namespace stepcast
