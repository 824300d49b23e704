// Writes a diagnosis as text and as JSON, and provides its tables for the HTML page.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/judge/diagnosis/diagnosis.h"

namespace stepcast {

/// Returns the sentence that heads the answer, or "" if the diagnosis has no verdict.
std::string diagnosis_title(const Diagnosis& diagnosis);
std::string diagnosis_text(const Diagnosis& diagnosis);
/// Returns a document of the schema "stepcast.diagnose/1".
std::string diagnosis_json(const Diagnosis& diagnosis);

/// A table whose first row is its header.
using TextTable = std::vector<std::vector<std::string>>;
TextTable parts_table(const Diagnosis& diagnosis);
TextTable ranks_table(const std::vector<StepSplit>& ranks);

/// Describes which ranks and steps were traced, such as "rank 0 of 8 on NVIDIA H100, 3 steps".
std::string subject_text(const Diagnosis& diagnosis);
/// Returns sentences that compare the traced step with the predicted interval, and say how the
/// simulated step of the tables differs from the prediction. Returns "" without a verdict.
std::string judged_step_text(const Diagnosis& diagnosis);
/// Returns a sentence with the shares of compute, exposed communication and idle time.
std::string shares_text(const StepSplit& split);
/// Returns a one-line summary of a slowdown's cause and cost, such as "slow rank (rank 3): 12 ms
/// per step, 9 %".
std::string headline(const Cause& cause, const Diagnosis& diagnosis);
inline constexpr const char* kNoCauseText = "No cause costs more than 1 % of the step.";
inline constexpr const char* kCausesText =
    "Each cost is what a step gains if only that cause is removed, so the costs need not add up.";

}  // namespace stepcast
