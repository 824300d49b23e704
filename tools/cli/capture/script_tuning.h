// Implements `--vary` for a captured training script. The script is captured once for each value of
// the varied argument.
#pragma once

#include <optional>

#include "sim/apps/choose/study/sweep.h"

namespace stepcast::cli {

/// Like predict_rows(), but for captured scripts. A varied field that is not a scenario field is
/// passed to the script as a command-line argument. One such argument may be a range of integers,
/// which is searched for three values:
/// - the largest value that leaves the requested memory headroom;
/// - a safer value that needs at most the fraction kTightFrom of GPU memory;
/// - the smallest power of two that is nearly as fast as the largest value.
///
/// `headroom` is the user's choice. By default, only a range leaves headroom.
/// Throws Error(kUnsupported) if the script must be run again but was not captured on this machine.
void predict_script_rows(JobSweep& sweep, const Library& library, std::optional<double> headroom);

}  // namespace stepcast::cli
