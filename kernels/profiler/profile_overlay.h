// Merges a GPU's measured kernel times into the device profile that would otherwise predict it. A
// measurement replaces only the model of its own kernel, and only for stacks that run that kernel:
//
//   GEMMs                                       all stacks
//   cuDNN's attention                           stacks whose attention is cuDNN's
//   stepcast's attention, memory-bound kernels  stepcast's live stacks (DeviceProfile::library)
//   convolutions                                stepcast's live stacks, as points
#pragma once

#include "kernels/profiler/profile_run.h"

namespace stepcast {

/// Returns `base` with its kernel time models replaced by those fitted to `run`, plus the measured
/// points of `run`. The caller sets the name and provenance. Throws as fit_profile() does.
FittedProfile overlay_profile(const DeviceProfile& base, const Device& device,
                              const ProfileRun& run, double points_within);

}  // namespace stepcast
