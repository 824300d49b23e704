// Converts a published throughput measurement into a purely data-parallel scenario. Settings that
// the row omits are taken from its benchmark, and are recorded as assumptions.
#pragma once

#include <string>

#include "sim/apps/fit/validation/tables/row_scenario.h"
#include "sim/apps/fit/validation/tables/throughput_row.h"

namespace stepcast {

/// Converts a published throughput into a data-parallel scenario, or returns the reason to skip it.
/// A non-empty `stack_name` replaces the benchmark's training software. The scenario's measured
/// step time is computed as its global batch divided by the row's throughput.
RowOutcome to_scenario(const ThroughputRow& row, RowLibrary& library,
                       const std::string& stack_name = "");

}  // namespace stepcast
