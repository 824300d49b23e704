// The sizes of a Slurm job and of its steps, as the variables that Slurm exports.
#pragma once

#include <map>
#include <string>

#include "sim/interop/settings/flag_list.h"
#include "sim/interop/shell/values.h"

namespace stepcast::shell {

using SlurmVariables = std::map<std::string, std::string>;

bool is_slurm_script(const std::string& text);

/// Returns the variables that follow from the #SBATCH lines of a script.
SlurmVariables job_variables(const std::string& text);

/// Returns the variables that srun changes for its tasks, or none if `words` do not begin with
/// srun. Their values may be unknown.
SlurmVariables step_variables(const Fields& words);

/// Sets the number of GPUs in `flags` from the Slurm variables in its environment, or records a
/// problem if they do not determine it. `is_one_process` means that each Slurm task is a single
/// process, without a launcher such as torchrun.
void add_slurm_gpus(bool is_one_process, FlagList& flags);

}  // namespace stepcast::shell
