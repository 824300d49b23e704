// Extracts the GPU model from a log, and checks whether it matches the scenario's GPUs.
#pragma once

#include <string>
#include <string_view>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the name of a GPU in `line`, such as "NVIDIA H100 80GB HBM3", or "". The line may come
/// from a framework, Unsloth's banner or nvidia-smi.
std::string gpu_named_in(std::string_view line);

/// Returns a description of the mismatch if `gpu`, a GPU name as the driver reports it, differs
/// from the GPUs of `scenario`. Returns "" if they may match, if `gpu` is empty, or if the
/// scenario's device name is not a recognizable GPU model.
std::string other_gpu_text(const std::string& gpu, const Scenario& scenario);

}  // namespace stepcast
