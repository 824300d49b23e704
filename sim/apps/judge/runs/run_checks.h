// Plausibility checks for the user's measured runs. Before a measurement may correct a prediction,
// it is compared with the simulation of the same run and with the other measured runs.
// tools/manual/evidence.md lists the checks.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/judge/runs/run_scenario.h"
#include "sim/base/messages/notes.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

struct CheckedRun {
  std::string file;
  Observation observation;
  /// Whether the run comes from `stepcast probe`. Probes differ from each other by design, so they
  /// are exempt from the outlier check.
  bool is_probe = false;
};

/// Returns the reason why the measurements of `run` are implausible, or "" if they are plausible.
/// `report` is the simulation of `run`.
std::string implausibility(const RunScenario& run, const Report& report,
                           const Observation& observation);

/// Returns a message if the measured step time seems to have a wrong unit, and otherwise "".
std::string wrong_unit_text(Seconds measured, Seconds simulated, const Observation& observation);

/// Returns a warning for an accepted run whose step time or peak memory is more than a factor of 2
/// from the simulated one. Returns "" otherwise.
std::string surprise_text(const Observation& observation);

/// Discards the memory measurement in `observation`, with a warning, if it is not comparable with
/// the simulated peak. An example is a peak that covers only the first step.
void drop_partial_memory(const RunScenario& run, Observation& observation, Notes& notes);

/// Removes duplicate runs, and runs that are outliers among similar runs. Adds a warning for each
/// removed run.
void drop_repeated_and_outlying_runs(std::vector<CheckedRun>& runs, Notes& notes);

}  // namespace stepcast
