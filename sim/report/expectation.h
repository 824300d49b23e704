// Turns a simulated step into an expected one by the evidence of measured runs, and a measured run
// into such evidence.
#pragma once

#include <string>

#include "sim/report/report.h"

namespace stepcast {

/// Sets the regime, the evidence, the expected step time and its intervals. The simulated figures
/// of `report` must be complete.
void add_expectation(const Scenario& scenario, Report& report);

/// Compares the measurements of `scenario` with `report`, which must have been made without the
/// user's measured runs.
Observation observation_of(std::string name, const Scenario& scenario, const Report& report);

}  // namespace stepcast
