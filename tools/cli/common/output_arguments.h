// The output flags that `predict` and `search` share.
#pragma once

#include <optional>
#include <string>

#include "sim/question/workload.h"
#include "sim/stepcast.h"
#include "tools/cli/common/answer.h"
#include "tools/cli/common/launch_arguments.h"

namespace stepcast::cli {

/// The heading of the launch script flags in --help-all.
inline constexpr const char* kLaunchGroup = "Launch script";

struct OutputArguments : FormatArguments {
  std::string output, quote, trace, tensorboard;
  bool launch = false, trace_all = false, memory = false;
  LaunchArguments script;

  void declare_outputs(Options& options);

  /// Throws Error(kUsage) if --slurm, --checkpoint, --dataset or --steps is given without --launch.
  void require_launch_for_script() const;
  /// Returns the options for generating the launch script, or default options without --launch.
  /// Throws if the workload cannot be exported as a script.
  LaunchOptions launch_options(const Workload& workload, std::int64_t num_gpus) const;

  /// Writes the scenario of `job` if -o is given, and prints its launch script if --launch is
  /// given.
  void save(const Workload& job, const LaunchOptions& launch_options) const;
  /// Writes the files that --trace and --tensorboard request.
  void write_step(const Prediction& prediction) const;
  /// Writes the snapshot of --freeze. `step_time` is what `job` predicts without further flags.
  void freeze(const Workload& job, Seconds step_time) const;
};

/// Returns the text that -o writes.
std::string saved_scenario(const ScenarioSource& source, const Library& library);

/// Returns `job` with the length of its training run set to `tokens`, or unchanged if `tokens` is
/// nullopt.
Workload with_tokens(const Workload& job, std::optional<double> tokens);

}  // namespace stepcast::cli
