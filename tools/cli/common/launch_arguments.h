// The command-line options that set the initial weights, the dataset and the number of steps of an
// exported training script.
#pragma once

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/question/workload.h"
#include "tools/cli/common/options.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {

class LaunchArguments {
 public:
  /// Declares --slurm, --checkpoint, --dataset and --steps.
  void declare(Options& options);

  /// Returns whether --slurm, --checkpoint, --dataset or --steps was given.
  bool any() const {
    return slurm_ || !given_.checkpoint.empty() || !given_.dataset.empty() || given_.steps > 0;
  }

  /// Returns the options for exporting a training script for `framework`. Without --checkpoint, a
  /// Hugging Face Trainer script loads the weights in the folder of the model's config.json,
  /// provided that they exist and the scenario has not modified the model.
  LaunchOptions options(const ScenarioSource& source, const Library& library,
                        Framework framework) const;

  /// Returns whether an answer may offer a launch script of `job`. `trainer` is the scenario that
  /// a search has chosen; if it is null, the job's own is loaded.
  bool can_export(const Workload& job, const Scenario* trainer = nullptr) const;

  /// Warns if a launch script of `job` would start from weights, which a saved scenario does not
  /// keep.
  void warn_if_weights_are_not_saved(const Workload& job) const;

 private:
  LaunchOptions given_;
  bool slurm_ = false;
};

}  // namespace stepcast::cli
