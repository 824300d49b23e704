// What a report's evidence is, apart from the measured runs.
#pragma once

#include <string>
#include <vector>

#include "sim/predict/result/step_report.h"

namespace stepcast {

struct EvidenceNotes {
  std::string without_runs;  ///< what the interval rests on if no measured run applies
  LabeledLines lines = {};
  std::vector<Fact> facts = {};  ///< the same for JSON
};

EvidenceNotes evidence_notes(const Report& report);

}  // namespace stepcast
