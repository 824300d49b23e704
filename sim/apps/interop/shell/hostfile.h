// Determines the number of GPUs from the hostfile of DeepSpeed's launcher.
#pragma once

#include "sim/apps/interop/shell/command_flags.h"
#include "sim/apps/interop/shell/script.h"

namespace stepcast::shell {

inline constexpr const char* kHostfileOptions = "--hostfile -H";

/// Returns the value of the last option in `words` whose name is in `options`, a space-separated
/// list. Returns "" if there is no such option.
std::string option_value(const Fields& words, std::string_view options);

/// If `call` passes a hostfile to DeepSpeed's launcher, counts its GPUs and adds them to `command`
/// as --world-size. If the hostfile is needed but cannot be used, adds the reason to
/// `command.gpu_problems` and returns false. Returns true in all other cases.
bool add_hostfile_gpus(const Invocation& call, const Unknowns& unknowns, CommandFlags& command);

}  // namespace stepcast::shell
