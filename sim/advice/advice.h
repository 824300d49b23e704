// Finds the edits that make a captured script faster or make it fit, and predicts the step after
// each (tools/manual/advice.md).
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/advice/edit.h"
#include "sim/base/note.h"
#include "sim/predict/result/step_report.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The expected step of a script, as captured or after edits.
struct ScriptOutcome {
  Seconds step_time;
  Bytes tensors, reserved;  ///< the peaks of the most loaded rank
  Fit fit = Fit::kFits;
  Dollars rent;  ///< for Advice::amount
};

struct PricedEdit {
  Edit edit;
  ScriptOutcome after;  ///< includes all earlier edits
  /// These are relative to the step before the edit, and equal unless the gain is uncertain.
  double speedup = 1, least_speedup = 1, max_speedup = 1;
  bool is_checked = false;                    ///< The script was captured with this edit.
  std::vector<PricedEdit> alternatives = {};  ///< smaller changes in its place

  bool is_firm() const { return least_speedup == max_speedup; }
};

struct MinorEdit {
  Edit edit;
  double speedup = 1;  ///< after all priced edits
};

struct Advice {
  ScriptOutcome captured;
  std::string amount;  ///< such as "1 T tokens"; empty if the run has no price
  std::vector<PricedEdit> edits = {};
  std::vector<Edit> unpriced = {};
  std::vector<MinorEdit> minor = {};
  std::vector<std::string> not_checked = {};
  std::vector<Note> warnings = {};

  const ScriptOutcome& edited() const { return edits.empty() ? captured : edits.back().after; }
  double speedup() const { return captured.step_time / edited().step_time; }
  bool has_findings() const { return !edits.empty() || !unpriced.empty(); }
  /// Returns whether a capture can force any of the edits.
  bool can_be_checked() const;
};

/// Captures the script with the edits of some Edit::forced, and returns the file of the record.
/// Throws Error if the script fails with them.
using CaptureWithEdits = std::function<std::string(const std::vector<std::string>& forced)>;

struct AdviceOptions {
  CaptureWithEdits capture = {};  ///< Without it, all edits are rewrites.
  std::function<void(std::string_view rule)> on_trial = {};
};

/// `scenario` must be a captured one, and `report` its prediction. Throws what load_record()
/// throws.
Advice advise(const Scenario& scenario, const Report& report, const AdviceOptions& options = {});

/// Returns advice for an answer to another question, which it must neither delay nor fail. Returns
/// nothing for a described or a very long step, or after an error, which advise() reports.
std::optional<Advice> incidental_advice(const Scenario& scenario, const Report& report);

}  // namespace stepcast
