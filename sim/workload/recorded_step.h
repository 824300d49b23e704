// A training step that was recorded from a real program instead of described by a model and a plan.
#pragma once

#include <vector>

#include "sim/memory/caching_allocator.h"
#include "sim/program/job.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

/// Describes the capture file from which a RecordedStep was read.
struct RecordOrigin {
  std::string file;
  /// The number of captured ranks; the predicted job may have more or fewer.
  std::int64_t ranks = 0;
  /// Whether training state is sharded, so that a rank's memory depends on the number of replicas.
  bool is_sharded = false;
};

struct RecordedStep {
  Job job;  ///< the recorded programs, which have passed verify()
  StepFacts facts;
  /// The recorded allocations of each program. If this is empty, memory is computed from the
  /// programs' buffers.
  std::vector<AllocationLog> allocations = {};
  RecordOrigin origin = {};
  /// The step's mean tensor core FLOP/s, as a fraction of that of a large GEMM. Below 1, the GPU's
  /// clock can boost, so GEMMs are predicted to run faster.
  double tensor_core_load = 1;
};

/// Returns the FLOPs of GEMMs, attention and convolutions that all ranks execute in one step.
Flops executed_flops(const Job& job);

}  // namespace stepcast
