// Formats a training step's metadata (StepFacts), such as its batch size and model FLOPs, as text
// and JSON. It supports every kind of workload.
#pragma once

#include <span>
#include <string>

#include "sim/base/json_writer.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

void write_facts(JsonWriter& json, std::span<const Fact> facts);

/// Returns report lines for the workload's optional features, such as images or variable-length
/// samples. Throughputs such as samples/s use the expected step time. A memory-only report gets
/// only the features that affect memory.
LabeledLines feature_lines(const Report& report);
/// Writes a JSON member for each optional feature of the workload, such as images or
/// variable-length samples. Each throughput is written twice: for the simulated step time, and for
/// the expected step time, which is corrected with measured runs.
void write_features(JsonWriter& json, const Report& report);

/// Returns report lines about the traffic between sites (groups of replicas that synchronize only
/// every few steps) and to parameter servers. Returns no lines if the plan has neither.
LabeledLines exchange_lines(const Report& report);

/// Returns a caveat for a plan that barely fits in memory or may not fit, such as that PyTorch must
/// release its cached blocks. Returns "" if there is no caveat.
std::string fit_condition_text(const Report& report);

/// Formats the assumptions behind the memory estimate as one paragraph. Returns "" if there are
/// none.
std::string memory_assumptions_text(const WorkloadFacts& facts);
/// Writes the memory assumptions, if there are any, as the JSON object "assumptions" with one key
/// per topic.
void write_memory_assumptions(JsonWriter& json, const WorkloadFacts& facts);

/// Writes the JSON members "warnings" and "coded_notes" for a Report. `warnings` is
/// passed separately from `notes`, because a user of the C++ API may have added warning texts that
/// have no Note.
void write_warnings(JsonWriter& json, std::span<const std::string> warnings,
                    std::span<const Note> notes);

}  // namespace stepcast
