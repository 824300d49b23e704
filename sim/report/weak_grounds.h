// Detects "weak grounds": caveats that make a prediction an unreliable basis for choosing a plan or
// a cluster.
#pragma once

#include <vector>

#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Returns the notes of `report`, and a warning for each of its weak grounds. `report` must be a
/// full prediction for the GPUs of `scenario`. The scenario's plan is not read, so a search may
/// pass a scenario without a plan.
std::vector<Note> notes_of(const Scenario& scenario, const Report& report);

}  // namespace stepcast
