// Checks a measurement before it counts: against the simulation of its run, and against the other
// runs. tools/manual/evidence.md lists the checks.
#pragma once

#include <string>
#include <vector>

#include "sim/predict/result/step_report.h"
#include "sim/question/notes.h"
#include "sim/question/run_scenario.h"

namespace stepcast {

/// A measurement that differs from the simulation by more than this factor is assumed to have a
/// wrong unit. NCCL's fallback to sockets causes less, and confusing minutes with seconds causes
/// more.
inline constexpr double kWrongUnitFactor = 30;

struct CheckedRun {
  std::string file;
  Observation observation;
  bool is_probe = false;  ///< Probes are made to differ, so they are not compared with each other.
};

/// Returns why the measurements of `run`, whose simulation is `report`, cannot be right, or "".
std::string implausibility(const RunScenario& run, const Report& report,
                           const Observation& observation);

/// Returns a message if the measured step time seems to have a wrong unit, and otherwise "".
std::string wrong_unit_text(Seconds measured, Seconds simulated, const Observation& observation);

/// Returns a warning about a step time that is far from the simulated one but still counts, or "".
std::string surprise_text(const Observation& observation);

/// Removes a peak memory that is not comparable with the simulated one, with a warning.
void drop_partial_memory(const RunScenario& run, Observation& observation, Notes& notes);

/// Removes the runs that repeat an earlier one, or that contradict the similar runs, each with a
/// warning.
void drop_repeated_and_outlying_runs(std::vector<CheckedRun>& runs, Notes& notes);

}  // namespace stepcast
