// Captures a script with the edits that `explain --check` tests.
#pragma once

#include "sim/advice/advice.h"

namespace stepcast::cli {

/// Returns a callback that captures the script of `captured` again while the recorder applies the
/// given edits (STEPCAST_FORCED_EDITS). --check uses it to test suggested edits. Both arguments
/// must outlive the callback. Throws Error(kUsage) if the script's command line is not in the
/// user's cache.
CaptureWithEdits capture_with_edits(const Scenario& captured, const Library& library);

}  // namespace stepcast::cli
