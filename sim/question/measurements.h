// Reads the files of --measured: scenarios with measurements, logs, and the folders of runs and
// probes.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "sim/question/question.h"

namespace stepcast {

struct MeasurementContext {
  /// The cluster of the question, as a name or JSON text. A log without a scenario of the same name
  /// is taken to be from it. It is empty if the question has no single cluster.
  std::string topology;
  const Library& library;
  Notes& notes;
  std::function<void(const std::string& work)> on_work = {};
  /// The JSON text of the question's calibrated network profile, or "". Runs on the same cluster
  /// are simulated with it, so that a slow network does not count twice.
  std::string network_profile = {};
};

struct UserMeasurements {
  Changes profiles;               ///< the profiles that folders of probes hold
  std::vector<Observation> runs;  ///< the measured runs, each simulated with `profiles`

  /// Returns the overrides that add `profiles` and `runs` to a scenario.
  Changes changes() const;
  /// Adds the step time that `source` states for its own plan, unless `runs` has it. A time that
  /// cannot be right becomes a warning.
  void add_run_stated_by(const ScenarioSource& source, const MeasurementContext& context);
  /// Removes the runs that the stack of `source` holds already, so that each counts once.
  void drop_runs_held_by(const ScenarioSource& source, const Library& library);
};

/// Reads and simulates the runs in `paths`. A run that fails a check (run_checks.h), and a file in
/// a folder that holds no run, become warnings. Throws Error if a named file cannot be read as a
/// run, or if nothing counts.
UserMeasurements read_user_measurements(std::span<const std::string> paths,
                                        const MeasurementContext& context);

/// Throws the Error for `paths` in which no run counts, with the first warning of `notes`.
[[noreturn]] void reject_without_runs(std::span<const std::string> paths,
                                      std::span<const Note> notes);

/// Returns the shipped name or the JSON text of the topology of `source`.
std::string topology_argument(const ScenarioSource& source, const Library& library);

/// Returns the JSON text of the network profile of `source` if the user calibrated it, or else "".
std::string calibrated_network_argument(const ScenarioSource& source, const Library& library);

}  // namespace stepcast
