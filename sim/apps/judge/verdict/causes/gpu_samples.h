// Reads the CSV that `nvidia-smi --query-gpu=... --format=csv` prints while a job runs.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/judge/verdict/causes/symptoms.h"
#include "sim/apps/judge/verdict/measured_run.h"

namespace stepcast {

inline constexpr const char* kGpuSamplesCommand =
    "nvidia-smi --format=csv -l 1 "
    "--query-gpu=uuid,clocks.sm,clocks.max.sm,power.draw,utilization.gpu,memory.used";

/// Returns whether `line` is the header of such a CSV, or a row of one that lacks its header.
bool begins_gpu_samples(std::string_view line);

/// Appends what the files `paths` show of the GPUs of `run`. A file may join the output of several
/// nodes. Throws Error(kInput) for a malformed line, and if no GPU was in use.
void add_gpu_samples(const std::vector<std::string>& paths, const MeasuredRun& run,
                     std::vector<SymptomReading>& readings);

}  // namespace stepcast
