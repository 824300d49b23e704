// Simulates the user's runs with the device and network profiles of the question. Otherwise a slow
// GPU or network would count twice: in its profile, and in the correction derived from the runs.
#pragma once

#include "sim/question/question.h"

namespace stepcast {

struct RlObservation;

/// The profiles that a scenario uses, and the hardware that they describe.
struct UsedProfiles {
  struct Profile {
    std::string json = "null";
    /// Empty for a shipped profile, also if overrides change it to describe other hardware.
    std::string hash = {};
  };
  std::string gpu = {}, cluster = {};
  Profile device = {}, network = {};

  /// Returns the overrides that give `run` those of the user's profiles that describe its hardware.
  Changes changes_for(const Scenario& run) const;
};

UsedProfiles used_profiles(const ScenarioSource& source, const Library& library);

UsedProfiles used_device_profile(const std::string& gpu, const std::string& file,
                                 const Library& library);

/// Returns an element of `rl.observations` for `run`, which was simulated as `source`.
std::string stored_rl_run(const RlObservation& run, const ScenarioSource& source,
                          const Library& library);

/// Returns Observation::inputs for a run that was simulated as `source`.
std::string stored_inputs(const ScenarioSource& source, const Library& library);

/// Replaces `rl.observations` by `runs`, each from stored_rl_run().
void store_rl_runs(const std::vector<std::string>& runs, ScenarioSource& source);

/// Adds `runs` to the stack of `source`.
void store_runs(std::vector<Observation> runs, ScenarioSource& source);

/// Simulates those stored runs of `source` again that were simulated with other profiles than
/// `source` has. Warns of runs and fitted costs that cannot follow the profiles.
/// In a comparison of clusters, a run gets the profiles of the topology that is most like its own.
void update_stored_runs(ScenarioSource& source, const Question& question, const Library& library,
                        Notes& notes);

/// Simulates `runs` again with those of `profiles` that describe their hardware. Returns the runs
/// that have changed.
std::vector<Observation> update_runs(std::vector<Observation>& runs,
                                     const std::vector<UsedProfiles>& profiles,
                                     const Library& library, Notes& notes);

}  // namespace stepcast
