// Compares a prediction with the measurements that its scenario holds.
#pragma once

#include <string>

#include "sim/base/document/document.h"
#include "sim/base/json_writer.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Returns the labels and sentences that compare `report` with the scenario's `measured` figures.
/// Empty if it has none. A report of memory alone compares only that.
/// The measurement's source and its number of steps need Detail::kVerbose.
LabeledLines measured_lines(const Scenario& scenario, const Report& report, Detail detail);

/// Returns the line that compares `report` with the scenario's published step time, if it has one.
LabeledLines published_lines(const Scenario& scenario, const Report& report);

/// Writes the comparison of measured_lines() as the member `measured` of a report, if the scenario
/// has one.
void write_measured(JsonWriter& json, const Scenario& scenario, const Report& report);

}  // namespace stepcast
