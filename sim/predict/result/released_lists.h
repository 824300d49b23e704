// Derives the public API's lists of strings from the notes of a report.
#pragma once

#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Fills `warnings`, `limits`, `warning` and `network_notes` of `report`, whose `coded_warnings`
/// must start with the scenario's. Keeps the input warnings that a C++ user added without a Note.
inline void fill_released_lists(const Scenario& scenario, Report& report) {
  report.warnings = scenario.input_warnings;
  for (std::size_t i = scenario.coded_input_warnings.size(); i < report.coded_warnings.size(); ++i)
    report.warnings.push_back(report.coded_warnings[i].text);
  report.limits = note_texts(report.coded_limits);
  report.warning.clear();
  for (const std::string& limit : report.limits)
    report.warning += (report.warning.empty() ? "" : "; ") + limit;
  report.network_notes = note_texts(report.coded_network_notes);
}

}  // namespace stepcast
