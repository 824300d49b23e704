// The output flags that `predict` and `search` share.
#pragma once

#include <optional>
#include <string>

#include "sim/base/document/document.h"
#include "sim/question/workload.h"
#include "sim/stepcast.h"
#include "tools/cli/common/launch_arguments.h"

namespace stepcast::cli {

/// These are headings in --help-all.
inline constexpr const char *kOutputGroup = "Output", *kLaunchGroup = "Launch script";

/// Declares --json and --verbose for a command that has no other output flags.
struct FormatArguments {
  bool json = false, verbose = false;

  void declare_format(Options& options);
  Detail detail() const { return verbose ? Detail::kVerbose : Detail::kUsual; }
};

struct OutputArguments : FormatArguments {
  std::string page, csv, output, quote, trace, tensorboard;
  bool launch = false, trace_all = false, memory = false;
  LaunchArguments script;

  void declare_outputs(Options& options);

  /// Throws Error(kUsage) for the flags of a script without --launch.
  void require_launch_for_script() const;
  /// Returns the options of --launch, or throws if the workload cannot be exported.
  LaunchOptions launch_options(const Workload& workload, std::int64_t num_gpus) const;

  /// Prints the result. It goes to standard error if a script or a scenario takes standard output.
  void print_result(const std::string& text) const;
  /// Writes the scenario of `job` if -o is given, and prints its launch script if --launch is.
  void save(const Workload& job, const LaunchOptions& launch_options) const;
  /// Writes the trace, the TensorBoard events and the snapshot of a prediction of `job`.
  void write_step(const Workload& job, const Prediction& prediction) const;
};

/// Returns `job` with a run of `tokens`, if they are given.
Workload with_tokens(const Workload& job, std::optional<double> tokens);

}  // namespace stepcast::cli
