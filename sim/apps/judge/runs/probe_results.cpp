#include "sim/apps/judge/runs/probe_results.h"

#include <filesystem>
#include <set>

#include "sim/apps/interop/importers/logs/gpu_name.h"
#include "sim/apps/judge/probe/probe_folder.h"
#include "sim/apps/judge/runs/nccl_logs.h"
#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "sim/predict/load/load_scenario.h"

namespace stepcast {
namespace {

/// The file in which the benchmark script (sim/apps/judge/probe/scripts/run.sh) records GPU names,
/// one per line.
constexpr std::string_view kRecordedGpuFile = "gpu.txt";

std::string result_file(const std::string& folder, std::string_view name,
                        std::string_view extension) {
  return (std::filesystem::absolute(folder) / name).string() + std::string(extension);
}

/// Adds the measurements in the nccl-tests `log` to `set`. On an error, adds none of them and
/// records a warning.
void add_usable_nccl_log(const std::string& log, const Topology& topology, const Library& library,
                         CollectiveSamples& set, Notes& notes) {
  const std::size_t before = set.samples.size();
  try {
    add_nccl_log(log, {}, topology, library, set, notes);
  } catch (const Error& error) {
    while (set.samples.size() > before) set.samples.pop_back();
    notes.leave_out("unusable_nccl_log", error.problems().front().text(), {{"file", log}});
  }
}

/// Fits a network profile to the nccl-tests logs in `folder`, and returns it as JSON. Returns "" if
/// there are no usable logs.
std::string profile_of_nccl_logs(const std::string& folder, const Scenario& target,
                                 const Library& library, Notes& notes) {
  CollectiveSamples set;
  for (const std::string& log : nccl_logs_of_probes(folder))
    add_usable_nccl_log(log, target.topology, library, set, notes);
  if (set.samples.empty()) return "";
  Calibration calibration =
      calibrate_to_all(set, target.network_profile, target.topology.name + "-network");
  for (Note warning : calibration.warnings) {
    warning.text = folder + ": " + warning.text;
    warning.fields.push_back({"folder", folder});
    notes.add(std::move(warning));
  }
  // Drop the profile's residual corrections, which apply only at the measured number of ranks. The
  // short benchmark runs (probes) would benefit from them, but the larger target job would not. The
  // probes must show the same error as the target job, because that error is used to correct its
  // prediction.
  calibration.profile.corrections.clear();
  try {
    return checked_profile_text(calibration.profile, "nccl-tests of stepcast probe");
  } catch (const Error& error) {
    notes.leave_out("unusable_nccl_logs", "the nccl-tests logs in " + folder + ": " + error.what(),
                    {{"folder", folder}});
    return "";
  }
}

}  // namespace

bool is_probe_folder(const std::string& path) {
  std::error_code failed;
  return std::filesystem::exists(result_file(path, kProbeTargetFile, ""), failed) &&
         (std::filesystem::exists(result_file(path, kProbeRunScript, ""), failed) ||
          std::filesystem::exists(result_file(path, "probe-1", ".json"), failed));
}

std::string other_gpu_of_probes(const std::string& folder, const Library& library) {
  const std::string file = result_file(folder, kRecordedGpuFile, "");
  if (!std::filesystem::exists(file)) return "";
  const Scenario target = load_scenario(result_file(folder, kProbeTargetFile, ""), library);
  for (const std::string& line : split_at(read_text_file(file, std::size_t{1} << 20), "\n"))
    if (std::string other = other_gpu_text(gpu_named_in("GPU: " + line), target); !other.empty())
      return other;
  return "";
}

std::vector<std::string> nccl_logs_of_probes(const std::string& folder) {
  std::vector<std::string> logs;
  for (int kind = 0; kind < kNumCollectiveKinds; ++kind) {
    const std::string name =
        std::string(kNcclTestsPrefix) + std::string(name_of(static_cast<CollectiveKind>(kind)));
    if (const std::string log = result_file(folder, name, ".log"); std::filesystem::exists(log))
      logs.push_back(log);
  }
  return logs;
}

bool is_beside_probes(const std::string& file) {
  const std::filesystem::path path(file);
  const std::string stem = path.stem().string();
  return path.filename() == kProbeTargetFile || path.filename() == kRecordedGpuFile ||
         stem == kDeviceProfileName || stem == kNetworkProfileName ||
         stem.starts_with(kNcclTestsPrefix) || stem.ends_with(".capture");
}

std::optional<std::vector<std::string>> measured_profiles(const std::string& folder,
                                                          const std::string& cluster,
                                                          const Library& library, Notes& notes) {
  const Scenario target = load_scenario(result_file(folder, kProbeTargetFile, ""), library);
  if (target.topology.name != cluster) {
    notes.warn("probes_of_other_cluster",
               folder + ": measured on " + target.topology.name +
                   ", so only its training runs count for " + cluster,
               {{"folder", folder}, {"measured_on", target.topology.name}, {"topology", cluster}});
    return std::nullopt;
  }
  std::set<std::string> failures;
  for (const std::filesystem::path& file : std::filesystem::directory_iterator(folder))
    if (file.extension() == kFailureExtension && is_beside_probes(file)) failures.insert(file);
  for (const std::string& file : failures)
    notes.warn("failed_benchmark",
               file +
                   ": this measurement failed, so the prediction lacks it; fix the error in "
                   "that file, and start " +
                   std::string(kProbeRunScript) + " again",
               {{"file", file}});
  std::vector<std::string> changes;
  const auto add_profile = [&](std::string_view name, const std::string& field) {
    if (!std::filesystem::exists(result_file(folder, name, ".log"))) return;
    const std::string file = result_file(folder, name, ".json");
    notes.name_source("measured_profile", file + ": used as the " + field,
                      {{"file", file}, {"path", field}});
    changes.push_back(field + "=" + file);
  };
  add_profile(kDeviceProfileName, "device_profile");
  add_profile(kNetworkProfileName, "network_profile");
  if (const std::string network = profile_of_nccl_logs(folder, target, library, notes);
      !network.empty())
    changes.push_back("network_profile=" + network);
  return changes;
}

bool exhausted_gpu_memory(const std::string& file) {
  constexpr std::size_t kMaxOutputBytes = std::size_t{64} << 20;
  const std::string output = std::filesystem::path(file).replace_extension(kOutOfMemoryExtension);
  if (!std::filesystem::exists(output)) return false;
  const std::string text = read_text_file(output, kMaxOutputBytes);
  return text.find("CUDA out of memory") != std::string::npos ||
         text.find("HIP out of memory") != std::string::npos;
}

std::string why_not_measured(const std::string& file) {
  const auto left = [&](std::string_view extension) {
    return std::filesystem::exists(std::filesystem::path(file).replace_extension(extension));
  };
  if (left(kOutOfMemoryExtension))
    return "ran out of memory although it was predicted to fit, so the target may also need more "
           "memory than predicted";
  if (left(kFailureExtension))
    return "failed; its output is in the " + std::string(kFailureExtension) + " file beside it";
  return "has not run yet; start " + std::string(kProbeRunScript);
}

}  // namespace stepcast
