// Searches a captured script's source code for the calls through which it may behave differently
// on other GPUs.
#pragma once

#include "sim/apps/choose/replicas/replica_search.h"
#include "tools/cli/capture/recorder.h"

namespace stepcast::cli {

/// Returns the traits of the script that `recipe` runs, from the Python files that its capture has
/// read. PyTorch's files are not searched. For the two `queries` traits, no installed package is,
/// since nearly every library queries the GPU, and only to reject what it lacks. If the files are
/// not known, the script is assumed to have every trait.
ScriptTraits traits_of_script(const CaptureRecipe& recipe);

}  // namespace stepcast::cli
