// The folder that `stepcast probe` writes: its scripts, and the names of the result files that
// those scripts create.
#pragma once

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

}  // namespace stepcast
