// Runs the user's command under the recorder (tools/python/stepcast_capture).
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"
#include "tools/cli/isolation/isolated_run.h"

namespace stepcast::cli {

// Tracks the files on which a capture depends (the script, its modules and its configuration), in
// order to detect when the capture is outdated.

/// Maps the absolute path of each input to a signature that changes when the file does.
using ScriptInputs = std::map<std::string, std::string>;

/// Returns whether `path` belongs to an installed Python package, as in site-packages.
bool is_installed_file(const std::string& path);

/// Selects the files to track among the `files` that a command has read, and returns their
/// signatures. It tracks the Python modules of installed packages, and other text files of up to 1
/// MiB outside the system folders and `ignored_folders`. A file that was modified after `start`,
/// the command's start time, gets a placeholder signature, so changed_input() always reports it.
ScriptInputs inputs_among(const std::vector<std::string>& files,
                          std::chrono::system_clock::time_point start,
                          const std::vector<std::string>& ignored_folders);

/// Returns the path of the first input that was modified or deleted, or nullopt if all are
/// unchanged.
std::optional<std::string> changed_input(const ScriptInputs& inputs);

/// The command and options needed to capture a training script. The target cluster is specified
/// separately.
struct CaptureRecipe {
  UserCommand command;
  std::vector<std::string> stand_ins = {};
  std::int64_t max_steps = 6;
  bool force = false;
  /// record_script() fills in `python` and `inputs`. `inputs` is nullopt in recipes that were saved
  /// by release d5d8a3f8.
  std::string python = {};  ///< the Python interpreter that ran the script
  std::optional<ScriptInputs> inputs = {};
};

struct Recording {
  std::string record;  ///< the contents of the record file
  std::int64_t gpus = 0;
  std::vector<std::string> files_read;
};

/// Records the script on `gpus` ranks, or on as many as its command specifies if `gpus` is 0, and
/// sets `python` and `inputs` in `recipe`. Throws Error with the recorder's message, and propagates
/// the errors of IsolatedRun::run(). `label` begins the line that announces the capture.
Recording record_script(CaptureRecipe& recipe, const Topology& topology, std::int64_t gpus,
                        const Library& library, const std::string& label = "capture");

/// Runs `steps` real training steps on this machine, and returns the measurements as JSON for the
/// scenario field `measured`. `record` is the path of the script's capture record.
std::string measure_script(CaptureRecipe recipe, const std::string& record,
                           const Topology& topology, std::int64_t gpus, std::int64_t steps,
                           const Library& library);

/// Returns the path of `file` in the recorder's package. Throws Error(kIo) if it is not there.
std::string recorder_file(const std::string& file, const Library& library);

}  // namespace stepcast::cli
