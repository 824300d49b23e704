// A fast, simplified pipeline simulation in which each microbatch can have a different duration. It
// models only the order of the passes on each stage and the dependencies between stages. Replaying
// a step takes microseconds, so thousands of random steps can be averaged.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/cost/cost_model.h"
#include "sim/program/job.h"

namespace stepcast {

class PipelineReplay {
 public:
  /// Builds the dependency graph of the pipeline that contains rank 0. `models` is indexed by
  /// Program::device.
  PipelineReplay(const Job& job, std::span<const CostModel> models);

  /// Returns the time of a step whose microbatches differ in length. `times[i]` is the time that
  /// the step would take if all microbatches had the length of microbatch i.
  double step_time(std::span<const double> times);

 private:
  /// A node of the dependency graph: one program call, typically a forward or backward pass.
  struct Node {
    double work = 0;  ///< kernel time in seconds
    std::uint32_t microbatch = 0;
    /// The end of this node's dependencies in `inputs_`. They start at the previous node's
    /// `inputs_end`.
    std::uint32_t inputs_end = 0;
  };

  double makespan(std::span<const double> scales);

  std::vector<Node> nodes_;            // in topological order
  std::vector<std::uint32_t> inputs_;  // each node's dependencies, as indices into `nodes_`
  std::vector<double> ends_;           // the finish time of each node
  double even_makespan_ = 0;
};

}  // namespace stepcast
