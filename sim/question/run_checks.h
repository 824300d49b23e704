// Checks a measurement before it counts: against the simulation of its run, and against the other
// runs. tools/manual/evidence.md lists the checks.
#pragma once

#include <string>
#include <vector>

#include "sim/predict/result/step_report.h"
#include "sim/question/notes.h"
#include "sim/question/run_scenario.h"

namespace stepcast {

/// Beyond this factor from the simulation, a figure is taken to have a wrong unit. A network that
/// falls back to sockets stays below it, and minutes for seconds do not.
inline constexpr double kWrongUnitFactor = 30;

struct CheckedRun {
  std::string file;
  Observation observation;
  bool is_probe = false;  ///< Probes are made to differ, so they are not compared with each other.
};

/// Returns why the measurements of `run`, whose simulation is `report`, cannot be right, or "".
std::string implausibility(const RunScenario& run, const Report& report,
                           const Observation& observation);

/// Returns that reason if the step time has a wrong unit, or "".
std::string wrong_unit_text(Seconds measured, Seconds simulated, const Observation& observation);

/// Returns a warning about a step time that is far from the simulated one but still counts, or "".
std::string surprise_text(const Observation& observation);

/// Removes a peak memory that is not comparable with the simulated one, with a warning.
void drop_partial_memory(const RunScenario& run, Observation& observation, Notes& notes);

/// Removes the runs that repeat an earlier one, or that contradict the similar runs, each with a
/// warning.
void drop_repeated_and_outlying_runs(std::vector<CheckedRun>& runs, Notes& notes);

}  // namespace stepcast
