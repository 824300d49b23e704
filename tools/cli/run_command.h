// Dispatches a command line to its command.
#pragma once

namespace stepcast::cli {

/// Runs the command that the arguments name, and returns its exit code; `argv[0]` is the program.
/// Throws Error(kUsage) for invalid arguments, and propagates the command's errors.
int run_command(int argc, char** argv);

}  // namespace stepcast::cli
