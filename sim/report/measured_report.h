// Compares a prediction with the measurements that its scenario holds.
#pragma once

#include <string>

#include "sim/base/document/document.h"
#include "sim/base/json_writer.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Returns labeled lines that compare `report` with the scenario's `measured` values, or no lines
/// if there are none. For a memory-only report, only memory is compared. The measurement's source
/// and step count are included only with Detail::kVerbose.
LabeledLines measured_lines(const Scenario& scenario, const Report& report, Detail detail);

/// Returns the line that compares `report` with the scenario's published step time, if it has one.
LabeledLines published_lines(const Scenario& scenario, const Report& report);

/// Writes the comparison of the prediction with the scenario's `measured` values as the JSON member
/// "measured". Writes nothing if the scenario has no such values.
void write_measured(JsonWriter& json, const Scenario& scenario, const Report& report);

}  // namespace stepcast
