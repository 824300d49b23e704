// Patches and captures a script for `explain --check`, without changing the user's files.
#pragma once

#include "sim/apps/choose/advice/script_patch.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

/// Returns the patcher for the script of `captured`. It keeps its records and diffs in the folder
/// NAME.captures beside the record. Both arguments must outlive it. Throws Error(kUsage) if the
/// script's command line is not in the user's cache.
ScriptPatcher script_patcher(const Scenario& captured, const Library& library);

}  // namespace stepcast::cli
