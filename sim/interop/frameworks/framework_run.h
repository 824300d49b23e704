// A training run as another program's files describe it, on its way to a scenario.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

struct FrameworkRun {
  Model model;
  std::string shipped_model;  ///< its name, instead of `model`
  Plan plan;
  Training training;
  std::string stack;          ///< the shipped one that runs like the program
  std::string launch;         ///< of kernels, as stacks spell it; empty: as the stack does
  std::int64_t num_gpus = 0;  ///< 0: the files don't say
  /// Of each replica, where training.global_batch_size is 0: then it follows from the GPUs.
  std::int64_t microbatches = 1;
  std::int64_t shard_groups = 1;  ///< replicas share out their weights in so many groups
  /// What the prediction rests on and the files don't say, a sentence each.
  std::vector<std::string> assumed;
  /// What they say and the prediction leaves out, a sentence each.
  std::vector<std::string> left_out;
};

/// What the user adds to the files of a run.
struct FrameworkOptions {
  std::string name = {};      ///< of the scenario
  std::string topology = {};  ///< a shipped name or a path
  std::int64_t num_gpus = 0;  ///< 0: as the files say
  std::string model = {};     ///< a shipped name or a path; empty: as the files say
  std::int64_t seq_len = 0;   ///< the same
};

/// A scenarios/*.json of the run. Replicas are what the GPUs leave. Throws Error(kUsage) where
/// neither says the number of GPUs, Error(kInfeasible) where the degrees don't divide it.
std::string scenario_text(FrameworkRun run, const FrameworkOptions& options);

}  // namespace stepcast
