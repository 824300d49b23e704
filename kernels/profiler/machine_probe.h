// Checks whether a profile was measured on this machine. Cloud providers use one processor name for
// CPUs with different clocks, vector units and caches.
#pragma once

#include <functional>
#include <string>

#include "sim/cost/device_profile.h"

namespace stepcast {

/// Returns why a CPU profile does not match this machine although the processor name does: other
/// caches or another BLAS in its provenance, or different times for a few kernels (measured in at
/// most a second). Returns an empty string if nothing differs or the profile names no machine.
std::string unlike_this_machine(const DeviceProfile& profile, const Device& core);

/// Returns the error of `profile` on this core: the median, over a few GEMMs and memory-bound
/// kernels, of the ratio of the larger to the smaller of predicted and measured time. Returns 1 if
/// the profile covers none of them.
double off_here(const DeviceProfile& profile, const Device& core);
/// The error above which a profile is from another machine. The same machine reaches 1.1 under
/// load; a different processor with the same name reaches 1.45.
inline constexpr double kMostOff = 1.25;

/// Calls `probe` until its result is within kMostOff, at most kProbes times, and returns the
/// smallest result. Interference from other work is transient, whereas a different machine is not.
double least_off(const std::function<double()>& probe);
inline constexpr int kProbes = 10;

}  // namespace stepcast
