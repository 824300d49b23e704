// Compares a prediction with the measurements that its scenario holds.
#pragma once

#include <string>

#include "sim/base/answer/figures.h"
#include "sim/base/document/document.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Returns labeled lines that compare `report` with the scenario's `measured` values, or no lines
/// if there are none. For a memory-only report, only memory is compared. The measurement's source
/// and step count are included only with Detail::kVerbose.
LabeledLines measured_lines(const Scenario& scenario, const Report& report, Detail detail);

/// Returns the line that compares `report` with the scenario's published step time, if it has one.
LabeledLines published_lines(const Scenario& scenario, const Report& report);

/// Returns the comparison with the scenario's run as the object "measured" or "published", if the
/// scenario has such a run.
Figures measured_figures(const Scenario& scenario, const Report& report);

}  // namespace stepcast
