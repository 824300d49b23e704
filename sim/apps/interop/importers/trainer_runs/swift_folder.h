// Imports a run from the output folder of ms-swift 3 or 4. Its args.json takes precedence over
// training_args.bin, which lacks the lengths and the quantization, and in which ms-swift resets
// gradient_checkpointing after it has enabled checkpointing itself.
#pragma once

#include "sim/apps/interop/importers/logs/training_log.h"
#include "sim/apps/interop/importers/trainer_runs/described_run.h"

namespace stepcast {

/// Returns the path of the args.json that ms-swift saved in an output folder, or "". `path` is the
/// folder or a file in it.
std::string find_swift_arguments(const std::string& path);

/// Returns the subfolder of `folder` with the last run, such as "v2-20260101-120000", or "".
/// ms-swift creates one such subfolder of its output_dir for each run.
std::string last_swift_version(const std::string& folder);

/// Adds the GPU count and the arguments in the args.json `file` to `log`, so that the measurements
/// of the log are not attached to a changed run.
void state_swift_arguments(const std::string& file, TrainingLog& log);

/// Describes the run in the folder `path`. Unless `options` has sample lengths, sets them to the
/// statistics in logging.jsonl.
DescribedRun read_swift_folder(const std::string& path, FrameworkOptions& options);

}  // namespace stepcast
