// Reads the results that run.sh writes into a `stepcast probe` folder: profiles, nccl-tests logs,
// the GPU name and failures. The training logs are read elsewhere.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/base/messages/notes.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

bool is_probe_folder(const std::string& path);

/// Returns a message if the GPU name that run.sh recorded in `folder` differs from the GPU that the
/// probes were planned for, and "" otherwise.
std::string other_gpu_of_probes(const std::string& folder, const Library& library);

/// Returns the paths of the nccl-tests logs in `folder`.
std::vector<std::string> nccl_logs_of_probes(const std::string& folder);

/// Returns whether `file` is an auxiliary file of a probe folder rather than a training run: a
/// profile, a benchmark log, a capture, the recorded GPU name or the target scenario.
bool is_beside_probes(const std::string& file);

/// Returns overrides that select the device and network profiles measured in `folder`. Returns
/// nullopt if the probes' topology is not named `cluster`. The files that are used or skipped are
/// recorded in `notes`.
std::optional<std::vector<std::string>> measured_profiles(const std::string& folder,
                                                          const std::string& cluster,
                                                          const Library& library, Notes& notes);

/// Returns a message that explains why a trial run of `stepcast probe` has no log: it ran out of
/// memory, failed, or has not run yet. `file` is the run's scenario file.
std::string why_not_measured(const std::string& file);

/// Returns whether a trial run of `stepcast probe` failed because it ran out of GPU memory. `file`
/// is the run's scenario file. Running out of host memory does not count.
bool exhausted_gpu_memory(const std::string& file);

}  // namespace stepcast
