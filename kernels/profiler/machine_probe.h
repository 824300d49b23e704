// Checks whether a profile of kernel times was measured on the same kind of CPU as this machine's.
// Comparing processor names is not enough, because cloud providers use one name for CPUs with
// different clocks, vector units and caches.
#pragma once

#include <functional>
#include <string>

#include "sim/cost/device_profile.h"

namespace stepcast {

/// Checks a profile of CPU kernel times whose processor name matches this machine. Returns a
/// message that describes the mismatch if the profile records different caches or a different BLAS,
/// or if it mispredicts a few kernels that are timed here (which takes at most a second). Returns
/// an empty string if nothing differs, or if the profile does not record its machine.
std::string unlike_this_machine(const DeviceProfile& profile, const Device& core);

/// Times a few GEMMs and memory-bound kernels on this CPU core, and returns the factor by which the
/// predictions of `profile` are off: the median of max(predicted / measured, measured / predicted).
/// Returns 1 if the profile covers none of these kernels.
double off_here(const DeviceProfile& profile, const Device& core);
/// The ratio between profiled and measured kernel times above which a profile is considered to come
/// from another machine. The threshold lies between two observed ratios: 1.1 on the profiled
/// machine itself under load, and 1.45 on a different processor with the same name.
inline constexpr double kMaxDeviation = 1.25;

/// Returns the smallest result of `probe`, which measures the factor by which a profile's kernel
/// times are off. Retries until the factor is at most kMaxDeviation, up to kProbes calls in total:
/// interference from other processes is transient, whereas a hardware difference is not.
double least_off(const std::function<double()>& probe);
inline constexpr int kProbes = 10;

}  // namespace stepcast
