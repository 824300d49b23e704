// Stubs for the commands that run kernels, used when stepcast is built without its kernels.
#include <memory>

#include "sim/base/error.h"
#include "sim/question/workload.h"
#include "tools/cli/capture/profile_record.h"
#include "tools/cli/commands.h"
#include "tools/cli/live/collective_live.h"
#include "tools/cli/live/live_tune.h"
#include "tools/cli/profile_files.h"

namespace stepcast::cli {
namespace {

Error needs_kernels(const std::string& command) {
  return {ErrorKind::kUnsupported,
          "stepcast " + command +
              " runs kernels, which this build does not include; build them with `tools/quickstart "
              "--kernels` in the stepcast sources"};
}

std::function<int()> refuse(Options& options, const std::string& command) {
  options.ignore_others();
  return [command]() -> int { throw needs_kernels(command); };
}

}  // namespace

void add_live(Options& options, std::function<int()>& run) { run = refuse(options, "live"); }
void add_methods(Options& options, std::function<int()>& run) { run = refuse(options, "methods"); }

/// Declares a reduced `stepcast profile` that derives profiles from files and times captured
/// scripts, whose operators PyTorch runs.
void add_profile(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<RecordProfileArguments>();
  const Option& scenario =
      options.add("--for", arguments->scenario, "time the operators of this capture");
  arguments->declare(options, scenario);
  options.add("--device", arguments->on, "the kind of device").one_of({"cpu", "cuda", "auto"});
  options.add("--gpu", arguments->gpu, "CUDA device index of the GPU").between(0, 1023);
  options.add("--rounds", arguments->rounds, "passes over all operators").between(2, 1000);
  options.add("--budget", arguments->budget, "seconds after which no round starts")
      .number_in(0, 1e6);
  options.add("--again", arguments->again, "replace the output instead of extending it");
  arguments->declare_format(options);
  const std::size_t num_timing_options = options.all().size();
  const Option& output =
      options.add("-o,--output", arguments->output, "device profile to write or extend")
          .writes_file();
  const auto transfer = std::make_shared<TransferArguments>();
  const Option& to = transfer->declare(options, output);
  for (std::size_t i = 0; i < num_timing_options; ++i) options.all()[i].excludes(to);
  options.ignore_others(&to);
  run = [arguments, transfer] {
    if (!transfer->to.empty()) return profile_from_files(*transfer, arguments->output);
    const bool is_capture =
        arguments->scenario.ends_with(".json") &&
        kind_of({arguments->scenario, find_library()}) == WorkloadKind::kCaptured;
    if (!is_capture) throw needs_kernels("profile");
    return profile_record(*arguments);
  };
}

int refuse_live(const Failure& failure, bool /*local*/) { return say(failure); }

int tune_live(const LiveTuning& /*tuning*/, const FormatArguments& /*formats*/) {
  throw needs_kernels("tune --live");
}

int run_live_sweep(const LiveSweep& /*sweep*/, const std::string& /*op*/,
                   const std::vector<std::int64_t>& /*sizes*/, const FormatArguments& /*formats*/) {
  throw needs_kernels("collective --live");
}

}  // namespace stepcast::cli
