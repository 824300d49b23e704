// What one sweep is worth: every system of a table calibrated on one of its sweeps, and held
// against that sweep and all its others.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/fit/calibration/collective_fit.h"
#include "sim/apps/fit/validation/collective_samples.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct OneSweepError {
  std::string system;
  CollectiveKind op{};
  std::int64_t ranks = 0, nodes = 0, size = 0;
  bool calibrated_on = false;  ///< belongs to the sweep the system was calibrated on
  double shipped = 0;          ///< errors, signed and relative: of the profile it started from
  double fitted = 0;           ///< of its closed forms after the fit
  /// With the corrections of a calibration on every second size, of the sizes that it did not see;
  /// on other sweeps, which have none, as `fitted`.
  double corrected = 0;
};

/// The sweep is what a user would run first: all_reduce over the fewest nodes that are more than
/// one; of several that of most sizes, then of most ranks. Systems without a sweep of eight samples
/// are left out. A system starts from the profiles of `others` that have not seen it, or else from
/// those of the library.
std::vector<OneSweepError> calibrate_on_one_sweep(const CollectiveSamples& set,
                                                  const SharedFit& others, const Library& library);

}  // namespace stepcast
