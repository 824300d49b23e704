// Prints the facts of a workload (workload/step_facts.h), whatever its source.
#pragma once

#include <span>
#include <string>

#include "sim/base/json_writer.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

void write_facts(JsonWriter& json, std::span<const Fact> facts);

/// Returns the lines about the features of the workload, with their rates in the expected step. A
/// memory-only report gets only the features that affect memory.
LabeledLines feature_lines(const Report& report);
/// Writes a member for each of those features. Their rates are those of the simulated step, with
/// the expected ones beside them.
void write_features(JsonWriter& json, const Report& report);

/// Returns the lines about what sites and parameter servers exchange, if the plan has them.
LabeledLines exchange_lines(const Report& report);

/// Returns the condition under which the plan fits in memory, or "" if there is none.
std::string fit_condition_text(const Report& report);

/// Returns the assumptions that decide the memory as one paragraph, or "".
std::string memory_assumptions_text(const WorkloadFacts& facts);
/// Writes the memory assumptions as the member "assumptions", an object by topic, if there are any.
void write_memory_assumptions(JsonWriter& json, const WorkloadFacts& facts);

/// Writes the JSON members "warnings" and "coded_notes" for a Report or a Scenario. Both types
/// store the texts separately from the coded notes, and a user of the C++ API may have added texts
/// without a note.
void write_warnings(JsonWriter& json, std::span<const std::string> warnings,
                    std::span<const Note> notes);

}  // namespace stepcast
