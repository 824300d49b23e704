// Corrects a simulated step time by the errors seen in measured runs, and converts a measured run
// into an Observation for that correction.
#pragma once

#include <string>

#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Sets the report's regime (the features by which similar runs are found) and its evidence (the
/// correction that those runs imply). The simulated figures of `report` must be complete, except
/// for the wait for the data loader.
void add_evidence(const Scenario& scenario, Report& report);
/// Sets the expected step time and its intervals from the evidence and from the lower bounds
/// Report::loader_time and Report::least_busy_time.
void add_distribution(Report& report);

/// Returns the predicted memory that corresponds to a measurement of `kind`: that of the measured
/// rank if the scenario names one, and otherwise the maximum over the stages.
Bytes comparable_memory(const Report& report, MemoryKind kind);

/// Compares the measurements of `scenario` with `report`, which must have been made without the
/// user's measured runs. A step that waits for its data loader says nothing about the rest, so its
/// time is not compared.
Observation observation_of(std::string name, const Scenario& scenario, const Report& report);

}  // namespace stepcast
