// Formats the uncertainty of a prediction, and the measured runs on which it is based.
#pragma once

#include <string>

#include "sim/base/json_writer.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Describes the measured run that is most similar to the predicted run: its throughput, the error
/// of its simulation, and how its configuration differs. If no run is similar, the text says so.
std::string nearest_run_text(const Report& report);

/// Returns a clause that gives the utilization of the CPU or of the inter-node network if one of
/// them is close to being the bottleneck, and otherwise "".
std::string close_limit_text(const Report& report);

/// Describes the largest source of uncertainty and suggests a measurement that would reduce it.
/// Returns "" if no measurement would help.
std::string least_certain_text(const Report& report);

/// Returns labeled lines: the user's runs, the most similar measured run, a nearby bottleneck, and
/// the largest source of uncertainty.
LabeledLines evidence_lines(const Report& report);

/// Returns report lines that explain adjustments to the expected step time: the correction from the
/// user's measured runs, and a data loader bottleneck.
LabeledLines correction_lines(const Report& report);

/// Returns the evidence lines that are important enough for a short report: correction_lines(),
/// plus a caution if no measured run is similar to the predicted run.
LabeledLines decisive_evidence_lines(const Report& report);

/// Returns labeled lines that list the user's measured runs that corrected the time and the memory.
/// Each run is shown with the deviation of its measurement from its simulation. Returns no lines if
/// there are no such runs.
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
