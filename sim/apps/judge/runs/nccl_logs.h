// Turns a machine's nccl-tests logs into a network profile.
#pragma once

#include <string>

#include "sim/apps/fit/calibration/collective_calibration.h"
#include "sim/base/messages/notes.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Adds the measurements in the nccl-tests log `file`, which was recorded on `topology`, to `set`,
/// and lists them in `notes`. Throws Error(kInput) if the log's GPU generation differs from the
/// topology's.
void add_nccl_log(const std::string& file, const NcclTestsHints& hints, const Topology& topology,
                  const Library& library, CollectiveSamples& set, Notes& notes);

/// Fits a network profile called `name` to all samples of `set`, starting from `base`. `set` must
/// outlive the result.
Calibration calibrate_to_all(const CollectiveSamples& set, const NetworkProfile& base,
                             const std::string& name);

/// Returns `profile` as JSON. Throws Error(kInput) if any of its values is out of range.
std::string checked_profile_text(const NetworkProfile& profile, const std::string& source);

}  // namespace stepcast
