// Describes what a prediction's interval is based on besides measured runs, such as profiled
// kernels.
#pragma once

#include <string>
#include <vector>

#include "sim/predict/result/step_report.h"

namespace stepcast {

struct EvidenceNotes {
  std::string without_runs;  ///< what the interval rests on if no measured run applies
  LabeledLines lines = {};
  std::vector<Fact> facts = {};  ///< the figures of `lines`, for JSON
};

EvidenceNotes evidence_notes(const Report& report);

}  // namespace stepcast
