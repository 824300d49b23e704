// Formats a training step's metadata (StepFacts), such as its batch size and model FLOPs, as text
// and JSON. It supports every kind of workload.
#pragma once

#include <span>
#include <string>

#include "sim/base/answer/figures.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

Figures fact_figures(std::span<const Fact> facts);

/// Returns report lines for the workload's optional features, such as images or variable-length
/// samples. Throughputs such as samples/s use the expected step time. A memory-only report gets
/// only the features that affect memory.
LabeledLines feature_lines(const Report& report);
/// Returns an object for each of those features.
Figures feature_figures(const Report& report);

/// Returns report lines about the traffic between sites (groups of replicas that synchronize only
/// every few steps) and to parameter servers. Returns no lines if the plan has neither.
LabeledLines exchange_lines(const Report& report);

/// Returns a caveat for a plan that barely fits in memory or may not fit, such as that PyTorch must
/// release its cached blocks. Returns "" if there is no caveat.
std::string fit_condition_text(const Report& report);

/// Formats the assumptions behind the memory estimate as one paragraph. Returns "" if there are
/// none.
std::string memory_assumptions_text(const WorkloadFacts& facts);
/// Returns the object "assumptions", with one key per topic, if there are any.
Figures memory_assumption_figures(const WorkloadFacts& facts);

}  // namespace stepcast
