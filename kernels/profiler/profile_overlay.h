// Merges a GPU's measured kernel times into the existing device profile for that GPU. A measurement
// replaces only the time model of the measured kernel, and affects only the software stacks that
// run that kernel:
//
//   Measured kernels                            Affected stacks
//   GEMMs                                       all stacks
//   cuDNN's attention                           stacks that use cuDNN's attention
//   stepcast's attention, memory-bound kernels  stepcast's live stacks (DeviceProfile::library)
//   convolutions                                stepcast's live stacks (times of individual shapes)
#pragma once

#include "kernels/profiler/profile_run.h"

namespace stepcast {

/// Returns a copy of `base` whose kernel time models are replaced by models fitted to `run`. The
/// result also stores the individual kernel times measured in `run`. The caller must set its name
/// and provenance. Throws the same errors as fit_profile().
FittedProfile overlay_profile(const DeviceProfile& base, const Device& device,
                              const ProfileRun& run, double points_within);

}  // namespace stepcast
