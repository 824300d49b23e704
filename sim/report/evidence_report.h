// Formats the uncertainty of a prediction, and the measured runs on which it is based.
#pragma once

#include <string>

#include "sim/base/answer/figures.h"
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

/// Returns report lines about the prediction's reliability: the user's measured runs, the most
/// similar measured run, a resource that is close to being the bottleneck, and the largest source
/// of uncertainty.
LabeledLines evidence_lines(const Report& report);

/// Returns report lines that explain adjustments to the expected step time: the correction from the
/// user's measured runs, and a data loader bottleneck.
LabeledLines correction_lines(const Report& report);

/// Returns the lines about the prediction's reliability that a short report needs. They describe
/// the correction from the user's measured runs, any data loader bottleneck and what the user's
/// profiles cover, and warn if no measured run is similar to the predicted run.
LabeledLines decisive_evidence_lines(const Report& report);

/// Returns report lines that list the user's measured runs from which the predicted time and memory
/// were corrected. Returns no lines if there are no such runs.
LabeledLines own_run_lines(const Scenario& scenario);
/// Returns a paragraph that lists the user's measured runs from which the prediction was corrected,
/// or "" if there are none.
std::string own_runs_paragraph(const Scenario& scenario);
/// Returns the list "measured_runs", if the user has any.
Figures own_run_figures(const Scenario& scenario);

/// Describes the measured runs that support the prediction, and the sources of its uncertainty.
Figures evidence_figures(const Report& report);

}  // namespace stepcast
