// Replays a pipeline's calls with a different duration for each microbatch. It keeps only the order
// of the passes on each stage and the messages between stages, so a step takes microseconds and
// thousands of random steps can be averaged.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/cost/cost_model.h"
#include "sim/program/job.h"

namespace stepcast {

class PipelineReplay {
 public:
  /// Takes the pipeline that rank 0 belongs to. `models` is indexed by Program::device.
  PipelineReplay(const Job& job, std::span<const CostModel> models);

  /// Returns the time of a step with unequal microbatches. `times[i]` is the step time if all
  /// microbatches had the length of microbatch i.
  double step_time(std::span<const double> times);

 private:
  /// A call that runs forward or backward kernels.
  struct Node {
    double work = 0;  ///< kernel time in seconds
    std::uint32_t microbatch = 0;
    /// The end of this node's range in `inputs_`; the previous node's end is its start.
    std::uint32_t inputs_end = 0;
  };

  double makespan(std::span<const double> scales);

  std::vector<Node> nodes_;            // in topological order
  std::vector<std::uint32_t> inputs_;  // indices of the nodes that a node waits for
  std::vector<double> ends_;           // the finish time of each node
  double even_makespan_ = 0;
};

}  // namespace stepcast
