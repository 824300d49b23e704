// Compares a prediction with the measurements that its scenario holds.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "sim/base/json_writer.h"
#include "sim/report/report.h"

namespace stepcast {

/// Returns the predicted memory that corresponds to a measurement of `kind`: that of the measured
/// rank if the scenario names one, and otherwise the maximum over the stages.
Bytes comparable_memory(const Report& report, MemoryKind kind);

/// Returns the labels and sentences that compare `report` with the scenario's `measured` figures.
/// Empty if it has none. A report of memory alone compares only that.
std::vector<std::pair<std::string, std::string>> measured_lines(const Scenario& scenario,
                                                                const Report& report);

/// Writes the same comparison as the member `measured` of a report, if the scenario has one.
void write_measured(JsonWriter& json, const Scenario& scenario, const Report& report);

}  // namespace stepcast
