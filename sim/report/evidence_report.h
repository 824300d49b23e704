// Formats the uncertainty of a prediction, and the measured runs on which it is based.
#pragma once

#include <string>

#include "sim/base/json_writer.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Describes the nearest measured run, with its throughput, the error of its simulation and what
/// differs, or says that none is near.
std::string nearest_run_text(const Report& report);

/// Returns a clause that gives the utilization of the CPU or of the inter-node network if one of
/// them is close to being the bottleneck, and otherwise "".
std::string close_limit_text(const Report& report);

/// Names the largest uncertainty and the run that would reduce it. Returns "" if no run would.
std::string least_certain_text(const Report& report);

/// Returns labeled lines: the user's runs, the most similar measured run, a nearby bottleneck, and
/// the largest source of uncertainty.
LabeledLines evidence_lines(const Report& report);

/// Returns the lines on what has moved the expected time: the user's runs, and a limiting data
/// loader.
LabeledLines correction_lines(const Report& report);

/// Returns the lines of evidence that could change a decision: correction_lines(), and the lack of
/// a similar measured run.
LabeledLines decisive_evidence_lines(const Report& report);

/// Returns labeled lines that name the user's runs which have moved the time and the memory, each
/// with its measurement against its own simulation. They are empty without such runs.
LabeledLines own_run_lines(const Scenario& scenario);
/// Returns own_run_lines() as sentences, or "".
std::string own_runs_paragraph(const Scenario& scenario);
/// Writes the user's runs as the member "measured_runs", unless there are none.
void write_own_runs(JsonWriter& json, const Scenario& scenario);

/// Writes the members for the expected step time and its intervals.
void write_expected_time(JsonWriter& json, const Report& report);
/// Writes the member "evidence".
void write_evidence(JsonWriter& json, const Report& report);

}  // namespace stepcast
