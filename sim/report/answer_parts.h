// The parts that the short answers of all commands share.
#pragma once

#include <string>
#include <vector>

#include "sim/base/document/document.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Formats the expected step time and its interval: "38.0 s per step (90 %: 32.1 to 48.1 s)".
std::string expected_step_text(const Report& report);

/// Returns the memory verdict as a clause that ends a headline, such as "and it fits".
std::string fit_clause(Fit fit);

/// Summarizes the batch, precision and software, after the workload's remark if it has one: "batch
/// 1024 x 8192 tokens, bf16, megatron-core".
std::string job_summary(const Scenario& scenario, const WorkloadFacts& facts);

/// Returns "70.8 of 79.6 GiB per GPU (90 %: 64.4 to 87.3 GiB)" for the most loaded stage.
std::string memory_summary(const Report& report);

/// Adds the throughput, and the time and rent of the run, or of 10^12 tokens if it has no length.
void add_speed_line(Document& document, const Report& report);
void add_run_line(Document& document, const Scenario& scenario, const Report& report);

/// Adds the settings that decide the memory of a fine-tuning job, without their alternatives.
void add_assumed_memory(Document& document, const WorkloadFacts& facts);

/// Adds a line for each warning. Unless the document is verbose, shows only the first few and the
/// number of the others.
void add_warnings(Document& document, const std::vector<std::string>& warnings);

/// Adds a bar for each of the largest `shares` and one for the rest. The percentages add up to 100.
void add_share_bars(Document& document, std::vector<Share> shares);

}  // namespace stepcast
