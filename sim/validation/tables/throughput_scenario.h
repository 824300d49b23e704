// Writes a published throughput as a scenario in which all GPUs are data-parallel replicas. What
// the row does not give comes from its benchmark (benchmarks.h), and is recorded as an assumption.
#pragma once

#include <string>

#include "sim/validation/tables/row_scenario.h"
#include "sim/validation/tables/throughput_row.h"

namespace stepcast {

/// Converts a published throughput into a data-parallel scenario, or the reason to skip it. A
/// non-empty `stack_name` replaces the benchmark's training software. The published step time of
/// the scenario is that of its global batch at the row's throughput.
RowOutcome to_scenario(const ThroughputRow& row, RowLibrary& library,
                       const std::string& stack_name = "");

}  // namespace stepcast
