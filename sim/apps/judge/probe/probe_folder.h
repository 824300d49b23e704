// The folder that `stepcast probe` writes: its scripts, and the names of the result files that
// those scripts create.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/apps/judge/probe/probe_plan.h"

namespace stepcast {

inline constexpr std::string_view kProbeTargetFile = "target.json", kProbeRunScript = "run.sh";
/// run.sh saves the output of each measurement NAME in NAME.log if it succeeds, in NAME.oom if it
/// runs out of memory, and in NAME.failed after any other failure.
inline constexpr std::string_view kOutOfMemoryExtension = ".oom", kFailureExtension = ".failed";
/// The names of the measurements that write a profile to NAME.json. A profile is complete once
/// NAME.log exists.
inline constexpr std::string_view kDeviceProfileName = "device-profile",
                                  kNetworkProfileName = "network-profile";
/// An nccl-tests measurement is named with this prefix followed by the name of its collective.
inline constexpr std::string_view kNcclTestsPrefix = "nccl-";

/// A measurement that uses a benchmark program, such as nccl-tests, instead of the training
/// framework. run.sh skips it if the program is not installed.
struct ToolRun {
  std::string name;
  std::string description;
  std::string command;  ///< a line of run.sh
  Seconds duration;     ///< an assumed running time
};

/// Returns the kernel and network benchmarks that suit the GPUs of `plan`.
std::vector<ToolRun> tool_runs(const ProbePlan& plan);

/// Returns the estimated running time of run.sh if all benchmark programs are installed.
Seconds total_duration(const ProbePlan& plan);

/// Returns the files of the probe folder: the target scenario, each probe's scenario and launch
/// script, and run.sh.
std::vector<JobFile> probe_files(const ProbePlan& plan);

/// The details of a `stepcast capture` command line that the recorded step does not store.
struct CaptureContext {
  /// The environment variables that contain no secrets, as NAME=VALUE.
  std::vector<std::string> variables = {};
  std::vector<std::string> hidden_names = {};  ///< names of the variables that may hold secrets
  std::vector<std::string> options = {};       ///< options to pass to `stepcast capture`
};

/// Returns the files to write into the probe folder for the captured scenario `target`: a
/// profile of its operators on one GPU, and a short training run on one node. `text` is
/// the scenario's JSON, and `gpus` is the number of GPUs for the probe's training run.
std::vector<JobFile> capture_probe_files(const Scenario& target, const std::string& text,
                                         const CaptureContext& context, std::int64_t gpus);

}  // namespace stepcast
