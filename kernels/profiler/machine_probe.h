// Is a profile of this machine? Clouds call many processors by one name, with other clocks, vector
// units and caches behind it.
#pragma once

#include <functional>
#include <string>

#include "sim/cost/device_profile.h"

namespace stepcast {

/// Why a profile of a core is not of this machine, though its processor has the same name: by other
/// caches or another BLAS in its provenance, and by the times of a few kernels, which takes a
/// second at most. Empty when nothing speaks against it, or when it does not name its machine.
std::string unlike_this_machine(const DeviceProfile& profile, const Device& core);

/// How far `profile` is off on this core: the median over a few products and memory-bound kernels
/// of the larger over the smaller time, told and measured. 1 when it knows none of them.
double off_here(const DeviceProfile& profile, const Device& core);
/// No profile is so far off on the machine that it was measured on: 1.1 under load, against 1.45 of
/// another processor of one name.
inline constexpr double kMostOff = 1.25;

/// Other work slows a machine down for moments, and another machine stays as it is: `probe` is
/// asked until it is within kMostOff, at most kProbes times. Returns its least answer.
double least_off(const std::function<double()>& probe);
inline constexpr int kProbes = 10;

}  // namespace stepcast
