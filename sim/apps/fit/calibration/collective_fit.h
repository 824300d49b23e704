// Network profiles from timed collectives: those that are shipped, from many systems at once, with
// every system left out in turn; and the profile of one machine, from its own sweeps.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sim/apps/fit/calibration/collective_parameters.h"
#include "sim/apps/fit/calibration/log_fit.h"
#include "sim/apps/fit/validation/collective_samples.h"
#include "sim/base/numerics/statistics.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

// Timed collectives as a RowModel: predicted by network profiles that parameters are set in.

/// Profiles by name and generation of GPUs, filled for it.
using ProfilesByUse = std::map<std::pair<std::string, std::string>, NetworkProfile>;

class CollectiveModel : public RowModel {
 public:
  /// Samples and parameters must outlive the model; every sample's network and generation must be
  /// in `bases`.
  CollectiveModel(std::vector<const CollectiveSample*> samples,
                  const std::vector<CollectiveParameter>& parameters, ProfilesByUse bases)
      : samples_(std::move(samples)), parameters_(parameters), bases_(std::move(bases)) {}

  std::size_t num_rows() const override { return samples_.size(); }
  std::vector<std::vector<double>> predict(const std::vector<std::vector<double>>& points) override;

 private:
  std::vector<const CollectiveSample*> samples_;
  const std::vector<CollectiveParameter>& parameters_;
  ProfilesByUse bases_;
};

std::vector<Prior> priors_of(const std::vector<CollectiveParameter>& parameters);

struct FittedSample {
  std::string id, system;
  CollectiveKind op{};
  std::int64_t size = 0;
  double measured_s = 0;
  double fitted_s = 0;
  std::optional<double> left_out_s;  ///< by a fit that has not seen its system
};

struct SharedFit {
  std::vector<std::string> parameters;
  std::vector<double> priors, values, sigmas;  ///< by parameter; sigma of the logarithm
  std::vector<FittedSample> samples;
  std::vector<NetworkProfile> profiles;  ///< unfilled, with rows for the known generations
  /// By system, the profiles of a fit that has not seen it.
  std::map<std::string, std::vector<NetworkProfile>> profiles_without;
};

/// Whether it takes part in fits and in the headline errors: broadcast and reduce do not, because
/// nccl-tests times an asynchronous root.
bool is_fitted(CollectiveKind op);

/// Systems of profiles that shared_profiles() has not (TCP, Omni-Path) take no part. With
/// `leave_out`, each system is predicted by a fit to the others. A few seconds a fit.
SharedFit fit_shared_profiles(const CollectiveSamples& set, bool leave_out);

// What one sweep is worth: every system of a table calibrated on one of its sweeps, and held
// against that sweep and all its others.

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
