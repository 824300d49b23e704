// Checks whether a profile of kernel times was measured on this machine. Cloud providers use one
// processor name for CPUs with different clocks, vector units and caches.
#pragma once

#include <functional>
#include <string>

#include "sim/cost/device_profile.h"

namespace stepcast {

/// Returns a message that explains why a profile of CPU kernel times does not match this machine
/// although the processor name does: it records other caches or another BLAS, or a few kernels take
/// different times here (measured in at most a second). Returns an empty string if nothing differs
/// or the profile names no machine.
std::string unlike_this_machine(const DeviceProfile& profile, const Device& core);

/// Times a few GEMMs and memory-bound kernels on this CPU core, and returns the factor by which the
/// predictions of `profile` are off: the median of max(predicted / measured, measured / predicted).
/// Returns 1 if the profile covers none of these kernels.
double off_here(const DeviceProfile& profile, const Device& core);
/// The ratio between profiled and measured kernel times above which a profile is considered to come
/// from another machine. The profiled machine itself reaches 1.1 under load; a different processor
/// with an identical name reaches 1.45.
inline constexpr double kMaxDeviation = 1.25;

/// Returns the smallest result of `probe`, which measures the factor by which a profile's kernel
/// times are off. Retries until the factor is at most kMaxDeviation, up to kProbes calls in total:
/// interference from other processes is transient, whereas a hardware difference is not.
double least_off(const std::function<double()>& probe);
inline constexpr int kProbes = 10;

}  // namespace stepcast
