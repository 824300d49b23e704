// Builds the report text about sources of a prediction's uncertainty interval other than measured
// training runs, such as profiled kernels.
#pragma once

#include <string>
#include <vector>

#include "sim/predict/result/step_report.h"

namespace stepcast {

struct EvidenceNotes {
  /// Explains what the uncertainty interval is based on. It is shown if no measured run applies to
  /// the scenario.
  std::string without_runs;
  LabeledLines lines = {};
  std::vector<Fact> facts = {};  ///< the numbers in `lines`, for JSON output
};

EvidenceNotes evidence_notes(const Report& report);

}  // namespace stepcast
